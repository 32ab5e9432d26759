import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../src/api/client/client.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { sealKey } from "../../../src/util/private-key.ts";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// The client as its users have it: from a host of their own, over SSH or TLS, to a cluster of which a part may be gone.

const scene = await openScene(import.meta.url);
const { rig, expect } = scene;
const [m1, m2, m3] = rig.machines as unknown as [Machine, Machine, Machine];
const home = `${rig.directory}/home`;
const LIMIT_MS = 20_000;
const children = new Set<ChildProcess>();

test.after(() => {
  for (const child of children) child.kill();
});

/** A person's home, with this ~/.ssh/config and these known_hosts. */
function furnish(config: string, knownHosts = readFileSync(rig.knownHostsFile, "utf8")): void {
  rmSync(home, { recursive: true, force: true });
  mkdirSync(`${home}/.ssh`, { recursive: true, mode: 0o700 });
  cpSync(rig.keyFile, `${home}/.ssh/rig`);
  writeFileSync(`${home}/.ssh/config`, config, { mode: 0o600 });
  writeFileSync(`${home}/.ssh/known_hosts`, knownHosts);
}

const withKey = `User root\nIdentityFile ${home}/.ssh/rig\n`;

const client = async (args: readonly string[], env: Readonly<Record<string, string>> = {}) => {
  const { exitCode, stdout, stderr } = await start(flotillactl, args, { HOME: home, ...env });
  return { code: exitCode, stdout, stderr };
};

const tls = () => {
  const state = `${rig.directory}/operator/rig.flotilla`;
  return { ca: `${state}/ca.crt`, cert: `${state}/operator.crt`, key: `${state}/operator.key` };
};

const over = (via: Machine, ...args: string[]) => client(["--tunnel", via.address, ...args]);

test("units of the cluster", async () => {
  const ticking = "ExecStart=/bin/sh -c 'while sleep 0.5; do echo tick; done'";
  const everywhere = scene.write("tick.service", "[Service]", ticking, "[X-Fleet]", "Global=true");
  const one = scene.write("one.service", "[Service]", "ExecStart=/bin/sleep infinity");
  await expect("start", everywhere, one);
});

test("a tunnel with a key file reaches the unix socket, and with https what the far side reaches", async () => {
  furnish(withKey);
  const there = await over(m1, "list-machines", "--no-legend");
  assert.is(there.stdout.trim().split("\n").length, 3, there.stderr);

  const { ca, cert, key } = tls();
  const endpoint = `https://${m3.address}:7401`;
  const files = ["--endpoint", endpoint, "--ca-file", ca, "--cert-file", cert, "--key-file", key];
  const far = await over(m2, ...files, "list-units", "--no-legend");
  assert.match(far.stdout, /one\.service/, far.stderr);

  const [sealed, passphrase] = [`${home}/operator.key`, `${home}/passphrase`];
  writeFileSync(sealed, sealKey(readFileSync(key, "utf8"), "open sesame"));
  writeFileSync(passphrase, "open sesame\n");

  const withSealed = [...files.slice(0, -1), sealed];
  assert.match(
    (await over(m2, ...withSealed, "list-units")).stderr,
    "the key is encrypted and requires a passphrase",
  );

  const opened = await over(m2, ...withSealed, "--passphrase-file", passphrase, "list-units", "--no-legend");
  assert.match(opened.stdout, /one\.service/, opened.stderr);
});

test("a tunnel with an agent, through another machine, by ~/.ssh/config and what it includes", async () => {
  const socket = `${home}/agent`;
  furnish("Include more\n");

  writeFileSync(
    `${home}/.ssh/more`,
    `Host far\n  HostName ${m3.address}\n  ProxyJump root@${m2.address}\nHost *\n  User root\n`,
  );

  rmSync(`${home}/.ssh/rig`);
  const agent = spawn("ssh-agent", ["-D", "-a", socket], { stdio: ["ignore", "pipe", "ignore"] });
  children.add(agent);
  await once(agent.stdout, "data");

  const env = { SSH_AUTH_SOCK: socket };
  assert.is((await client(["--tunnel", "far", "list-units"], env)).code, 4);

  execFileSync("ssh-add", ["-q", rig.keyFile], { env, stdio: "pipe" });
  const there = await client(["--tunnel", "far", "--debug", "list-units", "--no-legend"], env);
  assert.match(there.stdout, /one\.service/, there.stderr);
  assert.match(there.stderr, /debug: ssh -F .* far$/m);
});

test("a host key that is another one, revoked or unknown is refused, and said to be", async () => {
  const keyOf = ({ hostKey }: Machine) => hostKey.split(" ").slice(0, 2).join(" ");
  const cases: readonly (readonly [string, RegExp])[] = [
    [`${m1.address} ${keyOf(m2)}\n`, /REMOTE HOST IDENTIFICATION HAS CHANGED|verification failed/],
    [
      `@revoked * ${keyOf(m1)}\n${m1.address} ${keyOf(m1)}\n`,
      /marked as revoked|REVOKED|verification failed/,
    ],
    ["", /verification failed/],
  ];

  for (const [knownHosts, why] of cases) {
    furnish(withKey, knownHosts);
    const { code, stderr } = await over(m1, "list-units");
    assert.is(code, 4);
    assert.match(stderr, why);
  }

  const unchecked = await over(m1, "--no-strict-host-key-checking", "list-units");
  assert.is(unchecked.code, 0, unchecked.stderr);
});

test("a socket over there is reached by flotillactl, also where sshd forwards none; where flotillactl is not installed, that is said", async () => {
  furnish(withKey);
  await m2.exec(
    "sh",
    "-c",
    "echo AllowStreamLocalForwarding no >/etc/ssh/sshd_config.d/no.conf; systemctl reload ssh",
  );

  try {
    const there = await over(m2, "list-units", "--no-legend");
    assert.match(there.stdout, /one\.service/, there.stderr);

    await m2.exec("mv", "/usr/local/bin/flotillactl", "/usr/local/bin/away");
    const { code, stderr } = await over(m2, "list-units");
    await m2.exec("mv", "/usr/local/bin/away", "/usr/local/bin/flotillactl");
    assert.is(code, 4);
    assert.match(stderr, /cannot reach unix:.*: flotillactl is not installed/);
  } finally {
    await m2.exec("sh", "-c", "rm /etc/ssh/sshd_config.d/no.conf; systemctl reload ssh");
  }
});

test("ssh: a machine's shell commands with their status, where a unit is, nobody asked for the pinned key", async () => {
  furnish(withKey, "");
  const home = await scene.home("one.service");
  const { ca, cert, key } = tls();

  const env = {
    ...{ FLEETCTL_ENDPOINT: `https://${m1.address}:7401`, FLEETCTL_CA_FILE: ca },
    ...{ FLEETCTL_CERT_FILE: cert, FLEETCTL_KEY_FILE: key },
  };

  const there = await client(["ssh", "--unit", "one.service", "hostname; exit 7"], env);
  assert.equal([there.code, there.stdout.trim()], [7, home.name], there.stderr);

  const by = await client(["ssh", home.address, "echo", "a  b"], env);
  assert.equal([by.code, by.stdout], [0, "a b\n"], by.stderr);
});

test("restart restarts, once, where it is", async () => {
  const machine = await scene.home("one.service");
  const before = await startOf(machine, "one.service");
  await expect("restart", "one.service");
  assert.is((await scene.home("one.service")).name, machine.name);
  assert.is.not(await startOf(machine, "one.service"), before);
});

test("journal --follow of a unit on three machines shows all three, as it comes", async () => {
  const { ca, cert, key } = tls();
  const child = spawn(process.execPath, [flotillactl, "journal", "-f", "--lines=0", "tick.service"], {
    env: {
      ...{ PATH: process.env["PATH"], FLOTILLACTL_ENDPOINT: `https://${m2.address}:7401` },
      ...{ FLOTILLACTL_CA_FILE: ca, FLOTILLACTL_CERT_FILE: cert, FLOTILLACTL_KEY_FILE: key },
    },
    stdio: ["ignore", "pipe", "inherit"],
  });

  children.add(child);
  let shown = "";
  child.stdout.on("data", (chunk) => (shown += chunk));

  const hasAll = () => rig.machines.every(({ name }) => new RegExp(` ${name} sh.*tick`).test(shown));
  await waitUntil(LIMIT_MS, "every machine's ticks are shown", hasAll);
  child.kill("SIGINT");
  await once(child, "close");
});

test("events go on at another member after the id of the last one", async () => {
  const { ca, cert, key } = tls();
  const [caText, certText, keyText] = [ca, cert, key].map((file) => readFileSync(file, "utf8")) as [
    string,
    string,
    string,
  ];

  const keys = { ca: caText, cert: certText, key: keyText };

  const idsOf = async (via: Machine, after: string, count: number): Promise<string[]> => {
    const ids: string[] = [];
    let text = "";
    const over = new AbortController();
    const endpoint = { kind: "https", host: via.address, port: 7401, tls: keys } as const;

    const follow = createClient({ endpoint, clock: systemClock, signal: over.signal }).stream(
      "GET /v1/events/stream",
      (chunk) => {
        text += chunk;
        ids.splice(0, ids.length, ...[...text.matchAll(/^id: ?(.+)\n(?=.*\n)/gm)].map(([, id = ""]) => id));
      },
      { query: { after } },
    );

    await waitUntil(LIMIT_MS, `${count} events at ${via.name}`, () => ids.length >= count);
    over.abort();
    await follow.catch((error) => assert.is(error.code, "interrupted"));
    return ids.slice(0, count);
  };

  const all = await idsOf(m1, "0.0", 6);
  assert.equal(await idsOf(m2, all[2] ?? "", 3), all.slice(3));
  assert.equal(await idsOf(m3, all[4] ?? "", 1), all.slice(5));
});

test("a token does what its role says, over TLS without a certificate, until it is revoked", async () => {
  const { ca } = tls();

  const token = async (role: string) => {
    const file = `${rig.directory}/${role}.token`;
    writeFileSync(file, (await expect("token", "create", role, "--role", role)).trim());

    return (...args: string[]) =>
      client(["--endpoint", `https://${m2.address}:7401`, "--ca-file", ca, "--token-file", file, ...args]);
  };

  const [reads, operates] = [await token("read"), await token("operate")];
  assert.is((await reads("list-units")).code, 0);

  const refused = await reads("stop", "one.service");
  assert.is(refused.code, 1);
  assert.match(refused.stderr, /permission denied: token read has role read; role operate is required/);
  assert.is((await operates("stop", "one.service")).code, 0);
  assert.match((await operates("token", "list")).stderr, /role admin is required/);
  await expect("token", "revoke", "read");

  await waitUntil(5_000, "the token is refused", async () => (await reads("list-units")).code !== 0);
  await expect("start", "one.service");
});

test("without a majority: nothing but --stale answers, with its age, and nothing is said to run there", async () => {
  await m2.vanish();
  await m3.vanish();

  const ask = (...args: string[]) => scene.ctl(args, m1);
  await waitUntil(
    LIMIT_MS,
    "it says that there is no quorum",
    async () => (await ask("list-units")).code === 5,
  );

  const units = await ask("--stale", "list-units", "--no-legend");
  assert.is(units.code, 0);
  assert.match(
    units.stderr,
    /Warning: the result may be stale: member m1\.\w+ last heard from the leader \d+\.\d s ago/,
  );
  assert.match(units.stdout, /one\.service\s+\S+\s+unknown\s+unknown/);
  assert.not.match(units.stdout, /running/);

  const later = await ask("--stale", "list-machines", "--no-legend", "--fields", "machine,status");
  assert.not.match(later.stdout, /ready/);

  const ageOf = (stderr: string) => Number(/ ([\d.]+) s ago/.exec(stderr)?.[1]);
  assert.ok(ageOf(later.stderr) > ageOf(units.stderr));

  const refused = await ask("--stale", "stop", "one.service");
  assert.is(refused.code, 2);

  await Promise.all([m2.boot(), m3.boot()]);
  await scene.untilWhole();
});

test.run();
