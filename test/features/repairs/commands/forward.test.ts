import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { buffer, text } from "node:stream/consumers";
import ssh2 from "ssh2";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster, machines } from "../../../cli/fake-cluster.ts";
import { buildClient, runClient } from "../../../cli/flotillactl.ts";
import { missing, skipFileIf } from "../../../needs.ts";

// The real client and the real relay. A stand-in for ssh runs the relay on this host, where this process is the service.

skipFileIf(missing("perl", "ssh"));
const directory = mkdtempSync(`${tmpdir()}/flotilla-forward-`);
const ssh = String(execFileSync("sh", ["-c", "command -v ssh"])).trim();

const programs = {
  ssh: `case " $* " in *" -G "*) exec ${ssh} "$@" ;; esac\necho $$ >>${directory}/logins\nfor last; do :; done\neval "$last"`,
  id: "echo 0",
  systemctl: `echo MainPID=$(cat ${directory}/pid)`,
};
for (const [name, script] of Object.entries(programs)) {
  writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

const setMainPid = (pid: number | undefined): void => writeFileSync(`${directory}/pid`, String(pid));
const logins = (): number[] => readFileSync(`${directory}/logins`, "utf8").match(/\d+/g)?.map(Number) ?? [];

const [client, cluster] = await Promise.all([buildClient(), FakeCluster.start()]);
const hostKey = ssh2.utils.generateKeyPairSync("ecdsa", { bits: 256 }).public;
cluster.machines = [{ ...machines[0]!, address: "127.0.0.1", port: 22, hostKey }];
cluster.add("db.service", "[Service]\nExecStart=/bin/db\n");

const env = { HOME: directory, PATH: `${directory}:${process.env["PATH"]}` };
const ctl = (...args: string[]) => runClient(client.file, args, { endpoint: cluster.endpoint, env });
const children: ChildProcess[] = [];
const servers: Server[] = [];

test.before(async () => assert.is((await ctl("start", "db")).exitCode, 0));

test.before.each(() => {
  setMainPid(process.pid);
  writeFileSync(`${directory}/logins`, "");
});

test.after.each(() => {
  for (const child of children.splice(0)) child.kill();
  for (const server of servers.splice(0)) server.close();
});

test.after(async () => {
  await cluster.stop();
  await client.remove();
  rmSync(directory, { recursive: true });
});

async function listen(serve: (socket: Socket) => unknown, host: string = "127.0.0.1"): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => serve(socket.on("error", () => {})));
  servers.push(server);
  await once(server.listen(0, host), "listening");
  return (server.address() as AddressInfo).port;
}

async function forward(remote: number) {
  const args = [client.file, "--endpoint", cluster.endpoint, "forward", "db", `0:${remote}`];
  const child = spawn(process.execPath, args, { env, timeout: 120_000 });
  children.push(child);

  const ended = Promise.all([text(child.stderr), once(child, "close")]);
  const [line] = await Promise.race([once(child.stdout, "data"), ended]);
  const port = Number(/^Forwarding 127.0.0.1:(\d+) to port \d+ of db.service on /.exec(String(line))?.[1]);
  assert.ok(port, String(line));

  const stop = async (): Promise<string> => {
    child.kill("SIGINT");
    const [stderr, [code]] = await ended;
    assert.is(code, 130, stderr);
    return stderr;
  };

  return { port, stop, dial: (host = "127.0.0.1") => connect({ port, host, allowHalfOpen: true }) };
}

const echo = (socket: Socket): Socket => socket.pipe(socket);

/** Unlike `buffer`, it leaves the other direction open. */
const readAll = (socket: Socket): Promise<Buffer> => buffer(socket.iterator({ destroyOnReturn: false }));

test("many connections share one login, and each gets its own bytes", async () => {
  const { dial, stop } = await forward(await listen(echo, "127.0.0.2"));
  const sent = Array.from({ length: 40 }, (_, index) =>
    randomBytes(index === 0 ? 30_000_000 : index * 1_000),
  );
  const received = await Promise.all(sent.map((bytes) => buffer(dial().end(bytes))));
  assert.ok(sent.every((bytes, index) => bytes.equals(received[index]!)));
  assert.is(logins().length, 1);
  assert.is(await stop(), "");
});

test("either side can close its direction first", async () => {
  const bytes = randomBytes(5_000_000);
  const late = await forward(await listen(async (socket) => socket.end(await readAll(socket))));
  assert.ok(bytes.equals(await buffer(late.dial().end(bytes))));

  const early = await forward(await listen((socket) => socket.end("bye")));
  const accepted = once(servers[1]!, "connection");
  const socket = early.dial();
  assert.is(String(await readAll(socket)), "bye");
  socket.end(bytes);
  assert.ok(bytes.equals(await buffer((await accepted)[0])));
});

test("a client that reads nothing holds up neither another nor Ctrl-C, and its end reaches the service", async () => {
  const { dial, stop } = await forward(await listen(echo));
  const accepted = once(servers[0]!, "connection");
  const [stuck] = [dial(), dial()].map((socket) => socket.on("error", () => {}));
  stuck!.write(Buffer.alloc(100_000_000));
  const [served] = await accepted;

  const bytes = randomBytes(20_000_000);
  assert.ok(bytes.equals(await buffer(dial().end(bytes))));
  assert.ok(stuck!.writableLength > 0, "nothing buffers all of the data");

  const closed = new Promise((resolve) => served.once("close", resolve));
  stuck!.resetAndDestroy();
  await closed;
  assert.is(await stop(), "");
  assert.throws(() => process.kill(logins()[0]!, 0), /ESRCH/);
});

test("a connection that fails is reset, and the next one works", async () => {
  const { dial, stop } = await forward(await listen(echo));
  const failureOf = async (socket: Socket): Promise<string> => (await once(socket.resume(), "error"))[0].code;

  setMainPid(0);
  assert.is(await failureOf(dial()), "ECONNRESET");
  setMainPid(process.pid);

  const open = dial();
  open.write("a");
  await once(open, "data");
  process.kill(logins()[0]!);
  assert.is(await failureOf(open), "ECONNRESET");

  assert.is(await text(dial().end("b")), "b");
  assert.match(await stop(), /^Warning: .*no running process\nWarning: .*SSH session has ended.*\n$/);
});

test("a wrong port is an error that names the right one, and another service's port is wrong", async () => {
  const port = await listen(echo);
  const wrong = await ctl("forward", "db", "0:1");
  assert.match(wrong.stderr, new RegExp(`cannot reach port 1 of db.service on .*listens only on .*${port}`));
  assert.is(wrong.exitCode, 1);

  const busy = await ctl("forward", "db", String(port));
  assert.match(busy.stderr, /cannot listen on port \d+ of this computer.*in use.*forward db 0:/s);
  assert.is(busy.exitCode, 1);

  children.push(spawn("sleep", ["120"]));
  setMainPid(children[0]!.pid);
  assert.match((await ctl("forward", "db", `0:${port}`)).stderr, "listens on no TCP port");
});

test("bad ports are refused before any login", async () => {
  for (const ports of ["0", "65536", "70000:80", "http", "0.0.0.0:80:80", ":80", "53/udp"]) {
    const { exitCode, stderr } = await ctl("forward", "db", ports);
    assert.match(stderr, "Expected PORT or LOCAL:PORT");
    assert.is(exitCode, 2);
  }

  assert.equal(logins(), []);
});

test.run();
