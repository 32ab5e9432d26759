import { test } from "uvu";
import * as assert from "uvu/assert";
import { release050 } from "../../released/release.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";

// Release 0.5.0 did not reserve ports. Each of these templates has an instance on every machine.

const { rig, old, current, write, clusterFile, cluster, operator } = await openFormerRelease(
  import.meta.url,
  ["busybox"],
  undefined,
  release050,
);

const prefix = rig.machines[0].address.replace(/\d+$/, "");
const numbers = [1, 2, 3];

const templates = {
  named: [`busybox httpd -f -h /etc -p ${prefix}6%i:6400`, `Port=http:6400\nAddress=${prefix}6%i/24`],
  hidden: ["sh /etc/serve %i", `Port=http:6401\nAddress=${prefix}7%i/24`],
  wild: ["busybox httpd -f -h /etc -p 6402", "Port=http:6402"],
};

async function expectAnswers(): Promise<void> {
  for (const host of numbers.flatMap((n) => [`${prefix}6${n}:6400`, `${prefix}7${n}:6401`])) {
    await waitUntil(90_000, `${host} answers`, () =>
      fetch(`http://${host}/serve`, { signal: AbortSignal.timeout(2_000) }).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  }
}

test("0.5.0 runs the services", async () => {
  await old("bootstrap", clusterFile, "--yes");
  for (const machine of rig.machines) {
    await machine.exec("sh", "-c", `echo 'exec busybox httpd -f -h /etc -p ${prefix}7$1:6401' >/etc/serve`);
  }

  for (const [name, [command, options]] of Object.entries(templates)) {
    write(`${name}@.service`, `[Service]\nExecStart=${command}\n[X-Flotilla]\n${options}`);
    await old("start", ...numbers.map((n) => `${operator}/${name}@${n}.service`));
  }

  await expectAnswers();
});

test("the upgrade warns only of the services that listen on all addresses", async () => {
  const { warnings } = JSON.parse(await current("bootstrap", clusterFile, "--json"));
  const lost = warnings.flatMap(({ message }) => /(\S+) would no longer survive/.exec(message)?.[1] ?? []);
  assert.equal(
    lost.sort(),
    numbers.map((n) => `wild@${n}.service`),
    JSON.stringify(warnings),
  );
});

test("bootstrap's connection test leaves no complaint in the journal", async () => {
  await current("bootstrap", clusterFile);
  for (const machine of rig.machines) {
    const id = await machine.exec("systemctl", "show", "--value", "-p", "InvocationID", "flotillad");
    assert.not.match(
      await machine.exec("journalctl", `_SYSTEMD_INVOCATION_ID=${id.trim()}`),
      "rejected a peer",
    );
  }
});

test("the others move, and fail over from the leader's machine", async () => {
  await current("move", "named@1.service");
  const { machines } = await cluster.client().machines();
  const { address } = machines.find(({ role }) => role === "leader");
  await rig.machines.find((machine) => machine.address === address).kill();
  await expectAnswers();
});

test.run();
