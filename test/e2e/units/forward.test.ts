import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn, importTools } from "../fixtures/commands.ts";

// `forward` through sudo, a noisy login and an sshd that forbids forwarding. test/features/repairs has the tests of the streams.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({
  name: "test-forward",
  machines: 2,
  packages: ["busybox-static"],
  profile: ["sudo", "noisy", "no-forwarding"],
});

useOwnPodmanStorage(rig);
await importTools(rig.machines);
const cluster = await bootstrapCluster(rig);
const { expect, home } = cluster;
const { write, start, call, runs } = commandsOn(cluster);

/** Runs a script on the workstation, with the arguments HOST and PORT. */
async function onWorkstation(script: string, host: string, port: string): Promise<string> {
  const [program = "", ...words] = [...rig.workstation, process.execPath, "-e", script, host, port];
  return (await promisify(execFile)(program, words, { timeout: 120_000 })).stdout;
}

const ask = `net.connect(process.argv[2], process.argv[1]).end(Buffer.alloc(20_000_000))
  .on("error", (error) => console.log(error.code)).pipe(process.stdout)`;

/** Forwards the port, once the service listens. The services answer with their name and the number of bytes that they got. */
async function forward(unit: string, remote: number) {
  for (let attempt = 1; ; attempt++) {
    const { child, ended } = start(["forward", unit, `0:${remote}`]);
    const [first] = await Promise.race([once(child.stdout, "data"), ended.then(({ stderr }) => [stderr])]);
    const port = /^Forwarding 127.0.0.1:(\d+)/.exec(String(first))?.[1];
    if (port) return { child, ended, ask: (host = "127.0.0.1") => onWorkstation(ask, host, port) };
    assert.ok(attempt < 3, String(first));
  }
}

const server = (address: string): string =>
  `ExecStart=/usr/bin/perl -MIO::Socket::IP -e 'my $$s = IO::Socket::IP->new(LocalAddr => "${address}", Listen => 9, ReuseAddr => 1) or die; ` +
  `while (my $$c = $$s->accept) { local $$/; print $$c "%l ", length <$$c> }'`;

test("a port on loopback is reached at both local addresses, also after a move, and Ctrl-C leaves nothing", async () => {
  await expect("start", write("plain.service", "[Service]", server("127.0.0.1:7001")));
  const from = await home("plain.service");
  const to = rig.machines.find((machine) => machine !== from)!;
  const { child, ended, ask } = await forward("plain", 7001);
  assert.is(await ask(), `${from.name} 20000000`);
  assert.is(await ask("::1"), `${from.name} 20000000`);

  await expect("move", "plain", to.name);
  await waitUntil(30_000, "the new machine answers", async () => (await ask()) === `${to.name} 20000000`);

  child.kill("SIGINT");
  const { code, stderr } = await ended;
  assert.match(stderr, `Forwarding new connections to port 7001 of plain.service on ${to.name}`);
  assert.is(code, 130);
  for (const machine of rig.machines) {
    await waitUntil(30_000, "the relay has ended", async () => !(await runs(machine, "^perl -Mstrict")));
  }

  assert.match((await call(["forward", "plain", "0:22"])).stderr, "listens only on 7001");
  await expect("stop", "plain");
  assert.match((await call(["forward", "plain", "7001"])).stderr, "no running process");
});

test("a port on IPv6 loopback is reached in a private network", async () => {
  await expect("start", write("private.service", "[Service]", "PrivateNetwork=yes", server("[::1]:7002")));
  assert.match(await (await forward("private", 7002)).ask(), /^m\d 20000000$/);
});

test("a connection starts a service through its socket", async () => {
  const accept = `ExecStart=/usr/bin/perl -e 'open(S, "+<&=3"); accept(C, S); local $$/; print C "woken ", length <C>'`;
  const service = write("lazy.service", "[Service]", "PrivateNetwork=yes", accept);
  const socket = write("lazy.socket", "[Socket]", "ListenStream=7003", "[X-Fleet]", "MachineOf=lazy.service");
  await expect("load", service);
  await expect("start", socket);
  assert.is(await (await forward("lazy", 7003)).ask(), "woken 20000000");
});

const composeFile = `services:
  db:
    build: image
    stop_grace_period: 1s
    command: [nc, -ll, -p, "7004", -e, sh, -c, "echo -n db $$(wc -c)"]
    networks: [back]
  admin:
    build: image
    stop_grace_period: 1s
    command: [httpd, -f, -p, "127.0.0.1:7005", -h, /]
    networks: [back]
networks: { back: { internal: true } }
`;

test("unpublished ports are reached in a project's internal network, also after a restart", async () => {
  const project = `${rig.storage.directory}/shop`;
  mkdirSync(`${project}/image`, { recursive: true });
  writeFileSync(`${project}/compose.yaml`, composeFile);
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nADD image.tar /\nENV PATH=/bin:/usr/bin\n");
  await rig.machines[0]!.exec("cp", "/root/image.tar", "/srv/nas/shop/image");
  await expect("apply", project);

  const db = await forward("shop-db", 7004);
  assert.is(await db.ask(), "db 20000000");
  await expect("restart", "shop-db");
  await waitUntil(30_000, "the new container answers", async () => (await db.ask()) === "db 20000000");

  const { child } = start(["forward", "shop-admin", "7005"]);
  await once(child.stdout, "data");
  const get =
    'fetch("http://" + process.argv.slice(1).join(":") + "/bin/sh").then(({ status }) => console.log(status))';
  assert.is(await onWorkstation(get, "localhost", "7005"), "200\n");
  assert.match((await call(["forward", "shop-admin", "7004"])).stderr, "listens only on 7005");
});

test.run();
