import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseHostKey } from "../../src/core/machine/ssh/host-key.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { buildClient, runClient } from "./flotillactl.ts";
import { type SshServer, sshServer } from "./ssh-server.ts";

const client = await buildClient();
const cluster = await FakeCluster.start();
let server: SshServer;

test.before(async () => {
  server = await sshServer();
  const { port, hostKey } = server;
  const { fingerprint } = parseHostKey(hostKey);
  const [machine] = cluster.machines;

  cluster.machines = [{ ...machine!, address: "127.0.0.1", port, fingerprint, hostKey }];
});

test.after(async () => {
  server.end();
  await cluster.stop();
  await client.remove();
});

const ssh = (args: readonly string[], interrupt?: AbortSignal) =>
  runClient(client.file, ["--ssh-identity-file", server.identity, "ssh", ...args], {
    endpoint: cluster.endpoint,
    env: { HOME: server.home },
    ...(interrupt ? { interrupt } : {}),
  });

test("the command for over there arrives as it was typed", async () => {
  const ran = await ssh(["--forward-agent=false", "127.0.0.1", "app", "--l", "--debug=false", "--h", "help"]);
  assert.equal(ran, { stdout: "", stderr: "", exitCode: 0 });
  assert.is(server.commands.at(-1), "app --l --debug=false --h help");
});

test("one Ctrl-C ends it while the command runs", async () => {
  const over = new AbortController();
  const watching = setInterval(() => server.commands.includes("sleep 100") && over.abort(), 20);
  const { exitCode, stderr } = await ssh(["127.0.0.1", "sleep", "100"], over.signal);
  clearInterval(watching);
  assert.equal([exitCode, stderr], [130, ""]);
});

test("whether an unknown host key is good is also taken from a pipe, as by fleetctl", async () => {
  const tunnel = async (answer: string) => {
    const args = ["--ssh-identity-file", server.identity, "--tunnel", `root@127.0.0.1:${server.port}`];

    // Without a terminal of its own, ssh would ask whoever runs this test.
    const child = spawn("setsid", ["-w", process.execPath, client.file, ...args, "list-units"], {
      env: { PATH: process.env["PATH"], HOME: server.home },
      stdio: ["pipe", "ignore", "pipe"],
    });
    child.stdin.end(`${answer}\n`);

    return text(child.stderr);
  };

  assert.match(await tunnel("no"), "Host key verification failed");
  assert.not.match(server.commands.join(), "fd-forward");
  assert.not.match(await tunnel("yes"), "Host key verification failed");
  assert.match(server.commands.join(), "fd-forward");
});

test.run();
