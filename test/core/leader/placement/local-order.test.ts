import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { leading } from "../leading.ts";

const service = (unit = "", more = "") => `[Unit]\n${unit}\n[Service]\nExecStart=/bin/x\n${more}\n`;
const job = (unit = "", more = "") => service(unit, `Type=oneshot\nRemainAfterExit=yes\n${more}`);
const on = (machine) => `[X-Fleet]\nMachineID=${machine}`;
const withA = "[X-Fleet]\nMachineOf=a.service";
const exclusive = "[X-Flotilla]\nExclusive=yes";

/** The files of b and c take longer to arrive than those of a. `asked` lists the starts that reach systemd. */
async function open() {
  const cluster = await leading("m1", "m2");
  const { machines, clock, pass } = cluster;

  for (const { link } of Object.values(machines)) {
    const { writeFiles } = link;
    link.writeFiles = async (files) => {
      const delayMs = { b: 20, c: 60 }[/\/(\w)\.service/.exec(files[0]?.path)?.[1]];
      if (delayMs) await new Promise((resolve) => clock.after(delayMs, resolve));
      return writeFiles(files);
    };
  }

  return {
    ...cluster,
    settled: async (request) => (await Promise.all([request, pass(5_000)]))[0],
    asked: (machine) =>
      machines[machine].done
        .splice(0)
        .flatMap((deed) => /^(?:re)?start (\w+)\.service$/.exec(deed)?.[1] ?? [])
        .join(" "),
  };
}

function neverFinishStarts(machine) {
  machine.link.start = (unit) => {
    machine.become(unit, "activating/start");
    return new Promise(() => {});
  };
}

const chain = (place, ofC = "") => ({
  "a.service": service("After=b.service", place === withA ? "" : place),
  "b.service": service("", place),
  "c.service": job("Before=b.service", `${place}\n${ofC}`),
});

const permutations = ["abc", "acb", "bac", "bca", "cab", "cba"];

test("systemd gets the starts in the order of After= and Before=, whatever the order of the arguments", async () => {
  for (const letters of permutations) {
    for (const units of [chain(on("m1")), chain(on("m1"), exclusive), chain("[X-Fleet]\nGlobal=true")]) {
      const { start, asked, requests, settled } = await open();
      const names = [...letters].map((letter) => `${letter}.service`);
      await start(Object.fromEntries(names.map((name) => [name, units[name]])));
      assert.is(asked("m1"), "c b a", letters);

      await settled(requests.restart(names, "restart"));
      assert.is(asked("m1"), "c b a", `restart ${letters}`);
    }
  }
});

test("a move and a failover keep the order", async () => {
  for (const ofC of ["", exclusive]) {
    const { start, asked, requests, settled, cutOff, pass } = await open();
    await start(chain(withA, ofC));
    assert.is(asked("m1"), "c b a");

    await settled(requests.move("a.service", "m2", "move"));
    assert.is(asked("m2"), "c b a");

    cutOff("m2");
    await pass(30_000);
    assert.is(asked("m1"), "c b a");
  }
});

test("a unit waits for one that is placed much later", async () => {
  const { start, asked } = await open();
  const others = Array.from({ length: 80 }, (_, n) => [`x${n}.service`, service("", on("m2"))]);
  const { "a.service": a, ...rest } = chain(on("m1"));

  await start({ "a.service": a, ...Object.fromEntries(others), ...rest });
  assert.is(asked("m1"), "c b a");
});

test("the order extends to the units that a start pulls in", async () => {
  const { start, asked, requests, settled } = await open();
  const loaded = [
    { name: "x.service", text: service("After=y.service", on("m1")) },
    { name: "y.service", text: service("", on("m1")) },
  ];

  await settled(requests.submit(loaded, { desired: "loaded", replace: true }, "load"));
  await start({ "a.service": service("Requires=x.service"), "c.service": service("Requires=y.service") });
  assert.is(asked("m1"), "c a");
});

test("a unit waits while its predecessor waits for a slow unit on another machine, and says so", async () => {
  const { start, asked, machines, pass, leader } = await open();
  neverFinishStarts(machines.m2);

  await start({
    "a.service": service("After=b.service", on("m1")),
    "b.service": job("", `${on("m1")}\n[X-Flotilla]\nAfter=db.service`),
    "db.service": service("", on("m2")),
  });

  await pass(100_000);
  assert.equal([asked("m1"), viewUnit(leader, "a.service").pending], ["", "start of b.service"]);
});

test("units that require one service with data do not wait for each other", async () => {
  const { asked, machines, requests, settled } = await open();
  neverFinishStarts(machines.m2);

  const user = (more = "") => service("Requires=d.service\nAfter=d.service", more);

  const units = [
    {
      name: "d.service",
      text: job("", `${on("m1")}\n[X-Flotilla]\nData=/var/lib/d\nDataBackup=/srv/nas/d`),
      files: [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=p" }],
    },
    { name: "e.service", text: user() },
    { name: "f.service", text: user() },
    { name: "waiting.service", text: user("[X-Flotilla]\nAfter=slow.service") },
    { name: "slow.service", text: service("", on("m2")) },
  ];

  await settled(requests.submit(units, { desired: "launched", replace: true }, "start"));
  assert.is(asked("m1").split(" ").sort().join(" "), "d e f");
});

const neverStarting = {
  "fits nowhere": { "b.service": service("", on("m9")) },
  "runs elsewhere": { "b.service": service("", on("m2")) },
  "waits for a unit that does not exist": {
    "b.service": service("", `${on("m1")}\n[X-Flotilla]\nAfter=db.service`),
  },
  "is global, and waits for a unit that does not exist": {
    "b.service": service("", "[X-Fleet]\nGlobal=true\n[X-Flotilla]\nAfter=db.service"),
  },
  "is in a cycle with it": { "b.service": service("After=a.service", on("m1")) },
  "waits for it through another machine": {
    "b.service": service("", `${on("m1")}\n[X-Flotilla]\nAfter=db.service`),
    "db.service": service("", `${on("m2")}\n[X-Flotilla]\nAfter=a.service`),
  },
};

for (const [what, units] of Object.entries(neverStarting)) {
  test(`a unit starts before its successor, although its predecessor ${what}`, async () => {
    const { start, asked, pass } = await open();
    await start({
      "z.service": service("After=a.service", on("m1")),
      "a.service": service("After=b.service", on("m1")),
      ...units,
    });

    await pass(3_000);
    assert.match(asked("m1"), /a.* z/);
  });
}

test("a unit starts although its predecessor cannot be installed", async () => {
  const { start, asked, machines, pass } = await open();
  const { link } = machines.m1;
  const { writeFiles } = link;
  link.writeFiles = (files) =>
    files[0]?.path.includes("b.service") ? Promise.reject(new Error("no space")) : writeFiles(files);

  await start(chain(on("m1")));
  await pass(3_000);
  assert.is(asked("m1").split(" ").sort().join(" "), "a c");
});

/** Starts many units, and counts the calls to the machine, the log entries and the reads of the catalog. */
async function countWork(orderOf) {
  const { start, machines, leader, consensus, pass } = await leading("m1");
  const { catalog } = leader.view;
  const { get } = catalog;
  let reads = 0;
  catalog.get = (name) => {
    reads++;
    return get(name);
  };

  await start(
    Object.fromEntries(Array.from({ length: 150 }, (_, n) => [`u${n}.service`, service(orderOf(n))])),
  );
  await pass(5_000);
  leader.end();

  const calls = machines.m1.done.filter((deed) => deed !== "renew" && deed !== "reload");
  assert.is(calls.filter((deed) => deed.startsWith("start u")).length, 150);
  return { calls: calls.length, entries: consensus.status().applied, reads };
}

test("order adds no call to the machine and no log entry to the start of many units", async () => {
  const unordered = await countWork(() => "");
  for (const orderOf of [(n) => `After=u${n + 1}.service`, () => "Before=u0.service"]) {
    const { calls, entries, reads } = await countWork(orderOf);
    assert.equal([calls, entries], [unordered.calls, unordered.entries]);
    assert.ok(reads < 2 * unordered.reads, `${reads} reads, and ${unordered.reads} without order`);
  }
});

test.run();
