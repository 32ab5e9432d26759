import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { retryOnTimeout } from "../../src/bootstrap/run.ts";
import { connectSsh } from "../../src/core/machine/ssh/ssh.ts";
import { systemClock } from "../../src/util/clock.ts";
import { FlotillaError } from "../../src/util/error.ts";
import { sshServer } from "../cli/ssh-server.ts";
import { programArguments } from "../runner/compiled.ts";

// The real command, against ports of this machine where nobody runs a command.

const home = mkdtempSync(join(tmpdir(), "flotilla-"));
test.after(() => rmSync(home, { recursive: true }));
execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(home, "id")]);

function bootstrap(port: number, ...options: readonly string[]) {
  const file = join(home, "cluster.toml");
  const listed = `[[machine]]\naddress = "127.0.0.1"\nport = ${port}\nname = "m1"\nmember = true\n`;
  writeFileSync(file, `name = "harbour"\n[ssh]\nidentity = "${join(home, "id")}"\n${listed}`);
  return run("bootstrap", file, ...options);
}

function run(...words: readonly string[]) {
  const args = [...programArguments("src/cli/main.ts"), ...words];
  const child = spawn(process.execPath, args, { env: { ...process.env, HOME: home } });
  let said = "";
  child.stderr.on("data", (chunk) => (said += chunk));

  const ended = once(child, "close").then(([exitCode]) => ({ exitCode, said }));
  return { child, ended, said: () => said };
}

test("a dry run says what the real one says, and both say it once", async () => {
  const [dry, real] = [await bootstrap(1, "--dry-run").ended, await bootstrap(1, "--yes").ended];
  assert.equal(dry, real);
  assert.is(real.exitCode, 1);
  assert.is(real.said.split("cannot reach the machine").length, 2, real.said);
});

test("the first Ctrl-C is answered at once", async () => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => void sockets.push(socket.on("error", () => {})));
  await once(silent.listen(0, "127.0.0.1"), "listening");

  const { child, ended, said } = bootstrap((silent.address() as AddressInfo).port, "--yes");
  try {
    await once(silent, "connection");
    child.kill("SIGINT");
    await once(child.stderr, "data");
    assert.match(said(), "Stopping after the current steps; press Ctrl-C again to stop immediately");

    for (const socket of sockets) socket.destroy();
    assert.is.not((await ended).exitCode, 0);
  } finally {
    child.kill("SIGKILL");
    for (const socket of sockets) socket.destroy();
    silent.close();
  }
});

test("many machines at once draw no warning from Node.js", async () => {
  const file = join(home, "many.toml");
  const machines = Array.from(
    { length: 15 },
    (_, n) => `[[machine]]\naddress = "127.0.0.${n + 1}"\nport = 1\nname = "m${n}"\nmember = ${n === 0}\n`,
  );

  writeFileSync(file, `name = "many"\n[ssh]\nidentity = "${join(home, "id")}"\n${machines.join("")}`);
  const { said } = await run("bootstrap", file, "--dry-run").ended;
  assert.is(said.split("cannot reach the machine").length, 16, said);
  assert.not.match(said, "MaxListenersExceededWarning");
});

test("a host key in --known-hosts-file is the expected one", async () => {
  const server = await sshServer();
  try {
    const file = join(home, "hosts");
    writeFileSync(file, `[127.0.0.1]:${server.port} ${server.hostKey}\n`);

    const options = ["--ssh-identity-file", server.identity, "--known-hosts-file", "~/hosts"];
    const { said } = await bootstrap(server.port, ...options).ended;
    assert.not.match(said, "was not confirmed");
    assert.ok(server.commands.length > 0, said);
  } finally {
    server.end();
  }
});

test("the hint for a rejected key names sshd's other reasons, for the operator and for a member", async () => {
  const server = await sshServer();
  try {
    const { hint } = await connectSsh(
      {
        target: { address: "127.0.0.1", port: server.port, user: "ops" },
        identity: { kind: "key", privateKey: readFileSync(join(home, "id"), "utf8") },
        ...{ clock: systemClock, signal: new AbortController().signal, silenceMs: 60_000 },
      },
      () => undefined,
    ).catch((error) => error);

    const stateless = ["--dry-run", "--state-dir", join(home, "rejected")];
    for (const text of [hint, (await bootstrap(server.port, ...stateless).ended).said]) {
      assert.match(text, /authorized_keys.*AllowUsers, DenyUsers, AllowGroups.*locked.*journalctl/);
    }
  } finally {
    server.end();
  }
});

test("a safe step is tried three times, but only after timeouts", async () => {
  const outcomeAfter = (...codes) =>
    retryOnTimeout(new AbortController(), async () => {
      if (codes.length > 0) throw new FlotillaError(codes.shift(), "failed");
      return "done";
    }).catch(({ code }) => code);

  assert.is(await outcomeAfter("timeout", "timeout"), "done");
  assert.is(await outcomeAfter("timeout", "timeout", "timeout"), "timeout");
  assert.is(await outcomeAfter("step-failed"), "step-failed");
});

test.run();
