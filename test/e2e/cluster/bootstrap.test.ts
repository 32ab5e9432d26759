import "../../features.ts";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readBackup } from "../../../src/api/client/backup-file.ts";
import type { MachineView } from "../../../src/api/contract/machine.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { ensureKey } from "../../tools/rig/disk.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 4 });
const [m1, m2, m3, worker] = rig.machines as [Machine, Machine, Machine, Machine];
const flotillactl = fileURLToPath(new URL("../../../bin/flotillactl", import.meta.url));
const directory = mkdtempSync(join(tmpdir(), "flotilla-bootstrap-"));
const clusterFile = join(directory, "cluster.toml");
const stateDirectory = join(directory, "harbour.flotilla");
test.after(() => rmSync(directory, { recursive: true }));

interface Outcome {
  readonly changes: readonly { readonly about: string; readonly what: string }[];
  readonly failures: readonly { readonly about: string; readonly message: string }[];
  readonly warnings: Outcome["failures"];
  readonly machines: readonly MachineView[] | null;
}

/** Writes cluster.toml: three members, and a machine that only runs units, for a user that is not root. */
function writeCluster(
  more: { readonly worker?: string; readonly metadata?: string; readonly retired?: Machine } = {},
): void {
  const members = [m1, m2, m3].map(
    ({ name, address, hostKey }) =>
      `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = ${name !== more.retired?.name}\nhost_key = "${hostKey}"\nclock_ppm = 500\n`,
  );

  const { name, address, hostKey } = worker;
  writeFileSync(
    clusterFile,
    `name = "harbour"\n[ssh]\nidentity = "${rig.keyFile}"\n${members.join("")}
[[machine]]\nname = "${name}"\naddress = "${address}"\nuser = "ops"\nhost_key = "${more.worker ?? hostKey}"
metadata = { ${more.metadata ?? 'disk = "ssd"'} }\n`,
  );
}

async function bootstrap(...args: string[]): Promise<Outcome & { readonly exitCode: number | null }> {
  const { exitCode, stdout, stderr } = await start(flotillactl, [
    "bootstrap",
    clusterFile,
    "--json",
    ...args,
  ]);
  if (stdout === "") throw new Error(stderr);

  return { ...(JSON.parse(stdout) as Outcome), exitCode };
}

const inWords = ({ changes }: Outcome) => changes.map(({ about, what }) => `${about}: ${what}`);
const failed = ({ failures }: Outcome) => failures.map(({ about, message }) => `${about}: ${message}`);

const statuses = ({ machines }: Outcome) =>
  Object.fromEntries((machines ?? []).map(({ address, status }) => [address, status]));

const ready = (...machines: Machine[]) =>
  Object.fromEntries(machines.map(({ address }) => [address, "ready"]));

test("a dry run on blank machines says what it would do, and does nothing", async () => {
  writeCluster();
  const outcome = await bootstrap("--dry-run");
  assert.equal(failed(outcome), []);
  assert.ok(inWords(outcome).includes("m1: create the cluster with this machine as its first member"));
  assert.ok(inWords(outcome).includes("m4: enroll the machine (new machine)"));
  assert.match(JSON.stringify(outcome.warnings), "the cluster gets the short lease");
  assert.not(existsSync(stateDirectory));
  assert.is(await m1.exec("sh", "-c", "ls /opt /etc/flotilla 2>/dev/null; true"), "/opt:\n");
});

test("a member that is silent: nothing is founded", async () => {
  m3.partition();
  const outcome = await bootstrap();
  m3.heal();
  assert.is(outcome.exitCode, 1);
  assert.match(
    failed(outcome).at(-1) ?? "",
    /^cluster: cannot create the cluster: m3 could not be inspected/,
  );
  assert.equal(inWords(outcome), []);
  assert.not((await m1.exec("ls", "/opt")).includes("flotilla"));
});

test("a machine with another host key is refused, the others become a cluster", async () => {
  writeCluster({ worker: ensureKey(join(directory, "other"), "other") });
  const outcome = await bootstrap();
  assert.is(outcome.exitCode, 1);
  assert.is(outcome.failures.length, 1, failed(outcome).join("\n"));
  assert.match(failed(outcome)[0] ?? "", /^m4: .*the host key has changed/);
  assert.equal(statuses(outcome), ready(m1, m2, m3));
  assert.not((await worker.exec("sh", "-c", "cat /home/ops/.ssh/* 2>/dev/null; true")).includes("flotilla"));
});

test("again with the right key: only that machine is added, with sudo", async () => {
  writeCluster();
  const outcome = await bootstrap();
  assert.equal(failed(outcome), []);
  assert.equal(inWords(outcome), [
    "m4: authorize the SSH key of m1, m2, m3",
    "m4: enroll the machine (new machine)",
  ]);
  assert.equal(statuses(outcome), ready(m1, m2, m3, worker));
  assert.is(outcome.exitCode, 0);
});

test("again: unchanged", async () => {
  assert.equal(inWords(await bootstrap()), []);
});

test("changed metadata is all that is changed", async () => {
  writeCluster({ metadata: 'disk = "hdd"' });
  assert.equal(inWords(await bootstrap()), [
    "m4: enroll the machine (metadata changes from disk=ssd to disk=hdd)",
  ]);
});

test("a member that lost its data joins as another one", async () => {
  await m2.exec("sh", "-c", "systemctl stop flotillad && rm -r /var/lib/flotilla");
  const outcome = await bootstrap();
  assert.equal(failed(outcome), []);
  assert.is(inWords(outcome).length, 1);
  assert.match(
    inWords(outcome)[0] ?? "",
    /^m2: join as a new member, replacing m2\.[0-9a-f]{16}, whose data was lost$/,
  );
  assert.equal(statuses(outcome), ready(m1, m2, m3, worker));
});

test("a file that was changed by hand is put right, and its member restarted", async () => {
  await m3.exec("sh", "-c", "echo '# mine' >>/etc/flotilla/flotillad.toml");
  assert.equal(inWords(await bootstrap()), [
    "m3: write /etc/flotilla/flotillad.toml",
    "m3: restart flotillad",
  ]);
});

test("a member that was removed, and only runs units from now on, has no flotillad that starts", async () => {
  await m1.exec("flotillactl", "member", "remove", "m3");
  writeCluster({ retired: m3, metadata: 'disk = "hdd"' });

  const outcome = await bootstrap();
  assert.equal(inWords(outcome), ["m3: stop and disable flotillad (no longer a member)"]);
  assert.equal(statuses(outcome), ready(m1, m2, m3, worker));

  const script = "systemctl is-enabled flotillad; systemctl is-active flotillad; true";
  assert.not.match(await m3.exec("sh", "-c", script), /enabled|^activ/m);
  assert.equal(inWords(await bootstrap()), []);

  writeCluster({ metadata: 'disk = "hdd"' });
  await m3.exec("rm", "-r", "/var/lib/flotilla");
  assert.equal(failed(await bootstrap()), []);
});

test("a machine that is off is reported, the others are served", async () => {
  await worker.kill();
  writeCluster({ metadata: 'disk = "nvme"' });
  await m3.exec("systemctl", "stop", "flotillad");

  const outcome = await bootstrap();
  assert.is(outcome.exitCode, 1);
  assert.match(failed(outcome).join("\n"), /^m4: .*(cannot reach the machine|the SSH connection timed out)/);
  assert.equal(inWords(outcome), ["m3: start flotillad"]);
  assert.is(statuses(outcome)[m3.address], "ready");
});

test("SSH keys are rotated while a machine is off: it is let in with the old ones until it has the new ones", async () => {
  const keysOf = async () => [
    (await m1.exec("ls", "/etc/flotilla")).includes("ssh_key.before"),
    await held(m1),
  ];

  const held = async (machine: Machine) =>
    (
      await machine.exec(
        "sh",
        "-c",
        "cat /root/.ssh/authorized_keys /home/ops/.ssh/authorized_keys 2>/dev/null; true",
      )
    )
      .split("\n")
      .filter((line) => line.includes(" flotilla harbour ")).length;

  const first = await bootstrap("--rotate", "ssh-keys");
  assert.equal(
    first.failures.map(({ about }) => about),
    ["m4"],
  );
  assert.is(inWords(first).filter((line) => line.endsWith(": restart flotillad")).length, 3);
  assert.equal(await keysOf(), [true, 6]);

  await worker.boot();
  await waitUntil(30_000, "the leader is back on it", async () => {
    const { machines } = await bootstrap("--dry-run");
    return machines?.find(({ address }) => address === worker.address)?.status === "ready";
  });

  assert.is(await held(worker), 3);

  const second = await bootstrap();
  assert.equal(failed(second), []);
  assert.equal(inWords(second).slice(0, 1), ["m4: authorize the SSH key of m1, m2, m3"]);
  assert.equal(await keysOf(), [false, 3]);
  assert.is(await held(worker), 3);
  assert.equal(inWords(await bootstrap()), []);
  await worker.kill();
});

test("from another state directory: the members belong to another cluster", async () => {
  const outcome = await bootstrap("--state-dir", join(directory, "other-state"));
  assert.is(outcome.exitCode, 1);
  assert.match(
    failed(outcome).join("\n"),
    /m1: the machine is a member of another cluster \([0-9a-f-]{36}\)/,
  );
  assert.equal(inWords(outcome), []);
});

test("without a quorum it refuses, and founds nothing", async () => {
  await m1.exec("sh", "-c", "systemctl stop flotillad && rm -r /var/lib/flotilla");
  await m2.exec("sh", "-c", "systemctl stop flotillad && rm -r /var/lib/flotilla");
  await sleep(systemClock, 2_000); // Until the one that is left knows that it leads nobody.

  const outcome = await bootstrap();
  assert.is(outcome.exitCode, 1);
  assert.match(failed(outcome).join("\n"), /cluster: cannot reach a member that has quorum/);
  assert.not((await m1.exec("ls", "/var/lib")).includes("flotilla"));
});

test("what the last member knew makes a new cluster, which waits for the old one's machines", async () => {
  const rescued = join(directory, "rescued");
  const script = `systemctl stop flotillad
    flotillad rescue /root/rescued >&2 && mv /var/lib/flotilla /root/lost && cat /root/rescued`;
  writeFileSync(rescued, await m3.exec("sh", "-ec", script));

  const outcome = await bootstrap("--state-dir", join(directory, "another"), "--restore", rescued);
  assert.match(
    failed(outcome).join("\n"),
    /^m4: [^\n]*(cannot reach the machine|the SSH connection timed out)[^\n]*$/,
  );

  const { cluster } = readBackup(rescued).state;
  assert.ok(inWords(outcome).includes(`cluster: restore the state of cluster ${cluster}`));

  const waiting = [m1, m2, m3, worker].map(({ address }) => [address, "waiting"]);
  assert.equal(statuses(outcome), Object.fromEntries(waiting));

  const again = await bootstrap("--state-dir", join(directory, "another"), "--restore", rescued);
  assert.match(failed(again).join("\n"), "cannot restore a snapshot into an existing cluster");
});

test.run();
