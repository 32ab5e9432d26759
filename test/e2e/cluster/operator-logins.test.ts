import { execFileSync, spawn } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isServed } from "../../../src/daemon/serve.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// Where ssh logs in, so do init and bootstrap.

const rig = await openTestRig(import.meta.url, { machines: 2 });
const [m1, m2] = rig.machines;
const flotillactl = fileURLToPath(new URL("../../../bin/flotillactl", import.meta.url));
const keys = `${rig.directory}/keys`;
const socket = `${keys}/agent`;
mkdirSync(keys);
const agent = spawn("ssh-agent", ["-D", "-a", socket], { stdio: "ignore" });
process.on("exit", () => agent.kill());
test.after(() => void agent.kill());
await waitUntil(30_000, "the agent listens", () => isServed(socket));

const keygen = (name, ...args) => execFileSync("ssh-keygen", ["-q", "-f", `${keys}/${name}`, ...args]);

const sshAdd = (...args) =>
  execFileSync("ssh-add", ["-q", ...args], { env: { ...process.env, SSH_AUTH_SOCK: socket } });

/** A new home, in which `Host box` is m1 and has these settings. */
function operator(settings: readonly string[], environment = {}) {
  const home = mkdtempSync(`${rig.directory}/home-`);
  mkdirSync(`${home}/.ssh`);

  writeFileSync(
    `${home}/.ssh/config`,
    ["Host box", ...settings, `HostName ${m1.address}`, "User ops\n"].join("\n"),
  );

  const env = { HOME: home, PATH: process.env.PATH, ...environment };

  const run = (...args) =>
    execFileSync(process.execPath, [flotillactl, ...args], {
      cwd: home,
      env,
      encoding: "utf8",
      stdio: "pipe",
    });

  const read = () => readFileSync(`${home}/cluster.toml`, "utf8");
  const edit = (pattern, text) => writeFileSync(`${home}/cluster.toml`, read().replace(pattern, text));

  const logIn = (host = "box", ...options) => {
    run("init", host, "--yes", ...options);
    edit(/^(packages|pool) = .*/gm, "");
    run("bootstrap", "cluster.toml", "--dry-run");
    assert.match(read(), m1.hostKey);
    return read();
  };

  return { run, edit, logIn };
}

test("IdentityAgent, beside settings for interactive sessions", () => {
  sshAdd(rig.keyFile);
  const interactive = ["RemoteCommand tmux", "RequestTTY force", "ControlMaster auto", "ControlPersist 1h"];
  operator([`IdentityAgent ${socket}`, ...interactive]).logIn();
});

test("a key with a passphrase that is the agent's seventh", () => {
  sshAdd("-D");
  for (let n = 0; n < 6; n++) {
    keygen(n, "-t", "ed25519", "-N", "");
    sshAdd(`${keys}/${n}`);
  }

  sshAdd(rig.keyFile);
  copyFileSync(rig.keyFile, `${keys}/sealed`);
  keygen("sealed", "-p", "-N", "secret");

  const env = { SSH_AUTH_SOCK: socket };
  operator(["IdentitiesOnly yes", `IdentityFile ${keys}/sealed`], env).logIn();
  assert.throws(() => operator([], env).logIn(), /rejected all.*Too many authentication failures/);
  operator([], env).logIn("box", `--ssh-identity-file=${keys}/sealed`);
});

test("an RSA key in PKCS#8; the configuration cannot turn off the check of the host key", async () => {
  keygen("rsa", "-t", "rsa", "-b", "2048", "-m", "PKCS8", "-N", "");
  await m1.exec("sh", "-c", 'echo "$0" >>/etc/ssh/rig_keys', readFileSync(`${keys}/rsa.pub`, "utf8"));

  const lax = ["StrictHostKeyChecking no", `KnownHostsCommand /bin/echo %H ${m1.hostKey}`];
  const { run, edit, logIn } = operator([`IdentityFile ${keys}/rsa`, ...lax]);
  assert.throws(() => run("init", "box"), /was not confirmed/);
  assert.match(logIn(), `identity = "${keys}/rsa"`);

  edit(m1.hostKey, m2.hostKey);
  assert.throws(
    () => run("bootstrap", "cluster.toml", "--yes"),
    /host key has changed: the machine presents SHA256/,
  );
});

test("a workstation without ssh, and a key file that ssh refuses", () => {
  copyFileSync(rig.keyFile, `${keys}/open`);
  chmodSync(`${keys}/open`, 0o644);

  for (const env of [{ PATH: keys }, {}]) {
    operator([], env).logIn(m1.address, `--ssh-identity-file=${keys}/open`);
  }
});

test("a machine that only ProxyCommand reaches becomes the jump host", () => {
  const proxy = `ssh -F none -i ${rig.keyFile} -o UserKnownHostsFile=${rig.knownHostsFile} -W ${m1.address}:22 root@${m2.address}`;
  const settings = [`IdentityFile ${rig.keyFile}`, `ProxyCommand ${proxy}`];
  assert.not.match(operator(settings).logIn(), "jump =");

  const { run, logIn } = operator([
    ...settings,
    `HostName ${rig.vacantAddress}`,
    "StrictHostKeyChecking accept-new",
  ]);
  assert.match(logIn(), 'jump = "ops@box:22"');

  run("bootstrap", "cluster.toml");
  assert.match(run("ssh", "m1", "hostname"), "m1");
});

test.run();
