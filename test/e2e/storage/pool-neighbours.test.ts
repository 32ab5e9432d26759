import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

const POOL = "/var/lib/flotilla-pool";
const COPIES = `${POOL}/shop.service.copies`;
const LIMIT_MS = 75_000;

const rig = await openTestRig(import.meta.url, { machines: 3, packages: poolPackages });
const cluster = await bootstrapWithPool(rig, "512M", "[lease]\nttl_ms = 20000\n");

const shell = async (machine, script) => (await machine.exec("sh", "-ec", script)).trim();

const freeMib = async (machine) =>
  Number(await shell(machine, `sync -f ${POOL}; df -m --output=avail ${POOL} | tail -n 1`));

const write = (machine, path, mib) =>
  shell(machine, `dd if=/dev/urandom of=${path} bs=1M count=${mib} conv=fsync`);

const fill = async (machine, path, leftMib) =>
  shell(machine, `fallocate -l ${(await freeMib(machine)) - leftMib}M ${path}; sync -f ${POOL}`);

async function output(...args) {
  const { stdout, stderr } = await cluster.ctl(args);
  return stdout + stderr;
}

const until = (what, isTrue) =>
  waitUntil(LIMIT_MS, what, isTrue).catch(async (cause) => {
    const commands = [
      "cluster status",
      "ready",
      "data list",
      "events",
      "journal flotilla-backup@shop.service",
    ];

    const outputs = await Promise.all(commands.map((command) => output(...command.split(" "))));
    throw new Error([cause.message, ...outputs].join("\n"), { cause });
  });

/** A service that is bound to its machine gets no standby, so only "shop" is replicated. */
async function start(name, options = "") {
  const file = `${rig.directory}/${name}.service`;
  const service = `[Service]\nExecStart=/bin/sh -c 'touch /srv/${name}/started; exec sleep infinity'`;
  writeFileSync(
    file,
    `${service}\n[X-Flotilla]\nData=/srv/${name}\nDataStandby=yes\nDataInterval=1h\n${options}\n`,
  );

  await cluster.expect("start", file);
}

const startOn = async (machine, name) =>
  start(name, `[X-Fleet]\nMachineID=${await shell(machine, "cat /etc/machine-id")}`);

await start("shop");
const home = await cluster.home("shop.service");
const digest = (machine, root) => shell(machine, `find ${root}/srv/shop -type f -execdir cksum {} + | sort`);

const hasReplica = async (machine) =>
  (await digest(machine, `$(ls -d ${COPIES}/[0-9]* | tail -n 1)/data`)) === (await digest(home, ""));

await until("a first replica", async () => (await cluster.ctl(["backup", "run", "shop.service"])).code === 0);
const others = rig.machines.filter((machine) => machine !== home);
const [first, second] = (await hasReplica(others[0])) ? others : others.toReversed();
await Promise.all([startOn(first, "git"), startOn(second, "wiki")]);

test("a replica that outgrows its standby leaves room for the service there, and goes to another machine", async () => {
  await fill(first, "/srv/git/large", 140);
  await write(home, "/srv/shop/uploads", 125);
  assert.match(await output("backup", "run", "shop.service"), "no space for the replica");

  await write(first, "/srv/git/push", 40);
  await until("the third machine has the uploads", () => hasReplica(second));
});

test("history gives way to a growing service, but the only replica stays, and ready fails", async () => {
  for (const mib of [40, 1]) {
    await write(home, "/srv/shop/table", mib);
    await cluster.expect("backup", "run", "shop.service");
  }

  await fill(second, "/srv/wiki/large", 60);
  await until("the history is deleted", async () => (await freeMib(second)) > 90);
  await fill(second, "/srv/wiki/larger", 40);

  await until("the problem names the datasets", async () =>
    /nearly full.*wiki.service \d+M.*shop.service 12\dM/.test(await output("cluster", "status")),
  );
  assert.match(await output("ready"), "the replica of shop.service does not fit");
  assert.ok(await hasReplica(second));
});

test("when another machine has room, the replica goes there and frees its space", async () => {
  await shell(first, `rm /srv/git/large; sync -f ${POOL}`);
  await until("the former replica is deleted", async () => (await freeMib(second)) > 150);
  assert.ok(await hasReplica(first));
  await write(second, "/srv/wiki/pages", 80);
});

test("a device file is named, and the service moves with its other files", async () => {
  await shell(home, "mknod /srv/shop/urandom c 1 9; echo new >/srv/shop/order");
  await cluster.expect("backup", "run", "shop.service");
  assert.match(await output("data", "list"), /device files are not replicated: \S*\/srv\/shop\/urandom/);

  const before = await digest(home, "");
  await cluster.expect("move", "shop.service", first.name);
  assert.is(await digest(first, ""), before);
});

test.run();
