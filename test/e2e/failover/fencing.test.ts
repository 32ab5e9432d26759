import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { createWriterWatch } from "../../tools/demo/writers.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { openPowerDesk } from "../../tools/rig/power-desk.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// Machines that a device can switch off, and people who say that one is off.

const scene = await openScene(import.meta.url);
const { rig, expect, refused, whereActive } = scene;
const desk = await openPowerDesk(rig);
const password = `${rig.directory}/desk-password`;
writeFileSync(password, "tide\n", { mode: 0o600 });
const writers = createWriterWatch(`${rig.storage.directory}/data/app-redis-data`);
const looking = setInterval(writers.look, 25);

test.after(() => {
  clearInterval(looking);
  desk.close();
});

test.before.each(async () => {
  desk.mood = "works";
  for (const machine of rig.machines) machine.heal();
  for (const machine of rig.machines) await machine.boot();
  await scene.untilWhole();
  desk.asked.length = 0;
});

test.after.each(() => assert.is(writers.overlaps(), 0, "two processes wrote redis's data"));

const redis = "app-redis.service";
const others = (machine: Machine) => rig.machines.filter(({ name }) => name !== machine.name);
const agentOf = ({ name }: Machine) => ["--agent=fence_rig", `--set=plug=${name}`];
const secret = `--secret=password=@${password}`;

async function leadElsewhere(than: Machine): Promise<Machine> {
  const leader = others(than)[0] as Machine;
  const isLeading = async () => (await scene.leader()).name === leader.name;
  if (!(await isLeading())) await expect("member", "transfer", leader.name);
  await waitUntil(5_000, `${leader.name} leads`, isLeading);
  await scene.untilWhole();

  return leader;
}

async function untilElsewhere(than: Machine): Promise<void> {
  await waitUntil(20_000, "redis runs elsewhere", async () => {
    const seen = await scene.unit(redis, others(than)[0]).catch(() => undefined);
    return seen?.machine?.address !== than.address && seen?.observed[0]?.active === "active";
  });
}

/** What the history says of the machine since the event `index`, leaving out what only other machines have to do with. */
async function told(via: Machine | undefined, since: number): Promise<string[]> {
  const { events } = await scene.client(via).call("GET /v1/events");
  return events.filter((event) => event.index > since).map(({ message }) => message);
}

/** With all of it in the message when it does not. */
function tells(history: string, what: RegExp | string): void {
  if (typeof what === "string" ? !history.includes(what) : !what.test(history)) {
    throw new Error(`${what} is not in:\n${history}`);
  }
}

async function now(via?: Machine): Promise<number> {
  return (await scene.client(via).call("GET /v1/events")).events.at(-1)?.index ?? 0;
}

test("the shell expands the variables of a fencing command", async () => {
  // The second spelling is the one that worked in 0.8.0.
  for (const variable of [`\${n}`, `$\${n}`]) {
    await expect("machine", "set-fence", "m1", `--command=n=3; test "$1 node${variable}" = "status node3"`);
  }
});

test("a device is taken when it says that its machine is on, and its secret is shown nowhere", async () => {
  // Room for a busy host: what is tested is which proof comes first, and not how fast.
  await expect("lease", "--ttl=6000");
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));

  const [first, second] = rig.machines as [Machine, Machine];
  const wrong = `${rig.directory}/wrong-password`;
  writeFileSync(wrong, "ebb and flow");

  const { stderr } = await refused(
    ...["machine", "set-fence", first.address, ...agentOf(first), `--secret=password=@${wrong}`],
  );
  assert.match(stderr, "power state is unknown (exit status 1), expected on: the desk does not know ***");

  for (const machine of rig.machines) {
    await expect("machine", "set-fence", machine.address, ...agentOf(machine), secret);
  }

  assert.match(await expect("machine", "test-fence", second.address), /^run by member m\d.*\nstatus: on\n$/);

  const shown = await expect("list-machines", "--json");
  assert.match(shown, '"plug": "m1"');
  assert.match(shown, '"password"');

  const journals = await Promise.all(rig.machines.map((each) => each.exec("journalctl", "-u", "flotillad")));
  for (const text of [shown, ...(await told(undefined, 0)), ...journals]) {
    assert.not.match(text, "tide");
    assert.not.match(text, "ebb and flow");
  }
});

test("sshd restarts, its connections are killed: nothing is switched off", async () => {
  const home = await scene.home(redis);
  await leadElsewhere(home);

  const before = await startOf(home, redis);
  await home.exec("sh", "-c", "systemctl stop ssh; pkill -KILL sshd; sleep 1; systemctl start ssh");
  await scene.untilWhole();
  await sleep(systemClock, 1_000);
  assert.equal(desk.asked, []);
  assert.is(await startOf(home, redis), before);
});

test("a machine that is cut off is switched off, and taken over before its lease can be over", async () => {
  const home = await scene.home(redis);
  const leader = await leadElsewhere(home);
  const since = await now(leader);
  home.partition();
  await untilElsewhere(home);
  assert.equal(desk.asked, [`off ${home.name}`, `status ${home.name}`]);
  assert.is(home.isRunning(), false);

  const history = (await told(leader, since)).join("\n");
  tells(history, new RegExp(`powering off machine .* with fence_rig plug=${home.name}`));
  tells(history, new RegExp(`${redis} released from .*: fence_rig plug=${home.name} reported that`));

  home.heal();
  await home.boot();
  await scene.untilWhole();
  assert.is((await whereActive(redis)).length, 1);
});

for (const mood of ["fails", "lies", "hangs"] as const) {
  test(`a device that ${mood} changes nothing: the lease's end is the proof`, async () => {
    const home = await scene.home(redis);
    const leader = await leadElsewhere(home);
    const since = await now(leader);
    desk.mood = mood;
    home.partition();
    await untilElsewhere(home);
    assert.is(home.isRunning(), true);

    const history = (await told(leader, since)).join("\n");
    tells(history, new RegExp(`${redis} released from .* has expired`));
    assert.ok(desk.asked.includes(`off ${home.name}`));

    if (mood !== "hangs") tells(history, "fencing failed, waiting for the lease to expire");
    home.heal();
    await scene.untilWhole();
    assert.is((await whereActive(redis)).length, 1);
  });
}

test("a trial switches off and on; a person's word is refused for a machine that answers, and taken for one that does not", async () => {
  const home = await scene.home(redis);
  const leader = await leadElsewhere(home);
  const spare = others(home).find(({ name }) => name !== leader.name) as Machine;
  const trial = await expect("machine", "test-fence", spare.address, "--off", `--confirm=${spare.address}`);
  assert.match(trial, "no member can reach the machine\non: done\nstatus: on\n");

  await spare.waitUp();
  await scene.untilWhole();

  await expect("machine", "set-fence", home.address, "--none");
  const word = ["machine", "confirm-dead", home.address, `--confirm=${home.address}`];
  assert.match((await refused(...word)).stderr, "can reach the machine");
  await expect("lease", "--ttl=20000");

  await sleep(systemClock, 3_000); // Until the machine has been renewed so.
  const since = await now(leader);
  await home.vanish();

  const isSuspect = async () => (await expect("list-machines", "--json")).includes('"suspect"');
  await waitUntil(15_000, "it is suspect", isSuspect);
  await expect(...word);

  await untilElsewhere(home);
  const history = (await told(leader, since)).join("\n");
  tells(history, /confirmed that .* is down, \d+\.\d s before the failover delay ended/);
  await home.boot();
});

test("back after its deadline and before the bound: what its fence stopped starts again there", async () => {
  for (const machine of rig.machines) await expect("machine", "set-fence", machine.address, "--none");
  await scene.untilWhole();

  // The units end with the lease, and the bound, which counts a stop of that length, is 9 s later.
  await expect("lease", "--ttl=6000", "--grace=8000");
  await sleep(systemClock, 3_000);

  const home = await scene.home(redis);
  const leader = await leadElsewhere(home);
  const [since, before] = [await now(leader), await startOf(home, redis)];
  const isUp = async () => (await stateOf(home, redis)) === "active";

  home.partition();
  await waitUntil(10_000, "its fence stops redis", async () => !(await isUp()));
  home.heal();
  await waitUntil(10_000, "redis runs there again", isUp);
  assert.is.not(await startOf(home, redis), before);
  assert.not.match((await told(leader, since)).join("\n"), `${redis} released`);
});

test("back with a new boot id before the bound: its units are started at once, there or elsewhere", async () => {
  const home = await scene.home(redis);
  const leader = await leadElsewhere(home);
  const since = await now(leader);
  await home.kill();
  await home.boot();
  await waitUntil(10_000, "redis runs", async () => (await whereActive(redis)).length === 1);
  tells((await told(leader, since)).join("\n"), new RegExp(`${redis} released from .* rebooted \\(boot ID`));
});

test("the check for two writers saw redis before and after a failover", () => {
  assert.ok(writers.seen() >= 2, `${writers.seen()} writers were seen`);
});

test.run();
