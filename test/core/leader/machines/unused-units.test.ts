import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";
import { holdStop } from "../link.ts";

const service = (unit = "", more = "") => `[Unit]\n${unit}\n[Service]\nExecStart=/bin/true\n${more}`;
const global = (unit = "", more = "") => service(unit, `${more}[X-Fleet]\nGlobal=true\n`);
const APP = ["app.service"];

/** app.service is launched, and systemd has started all of `loaded` on its machine. */
async function running(dependencies: string, loaded: Record<string, string>, machines = ["m1", "m2"]) {
  const cluster = await leading(...machines);
  const given = Object.entries(loaded).map(([name, text]) => ({ name, text }));
  await cluster.requests.submit(given, { desired: "loaded", replace: true }, "load");
  await cluster.start({ "app.service": service(dependencies) });

  const home = cluster.home("app.service")!;
  const machine = cluster.machines[home]!;
  for (const { name } of given) machine.become(name, "active");

  /** The loaded units that are stopped there because of `action`, in order. */
  const stoppedBy = async (action: () => unknown) => {
    machine.done.length = 0;
    await Promise.all([action(), cluster.pass(3000)]);

    return machine.done
      .flatMap((line) => /^stop (.*)/.exec(line)?.[1] ?? [])
      .filter((name) => name in loaded);
  };

  return { ...cluster, from: home, machine, stoppedBy };
}

const departures = {
  "a move": (requests) => requests.move("app.service", undefined, "go"),
  "a drain": (requests, from) => requests.setDrained(from, true, "go"),
  unload: (requests) => requests.desire(APP, "inactive", "go"),
  destroy: (requests) => requests.destroy(APP, "go"),
  "the stop of an old client": (requests) => requests.desire(APP, "loaded", "go"),
};

for (const [name, depart] of Object.entries(departures)) {
  test(`${name} stops what the unit has pulled in, users first and only once`, async () => {
    const { requests, from, machine, stoppedBy } = await running("Wants=tunnel.service", {
      "address.service": global(),
      "tunnel.service": global("Requires=address.service"),
      "unrelated.service": global(),
    });

    assert.equal(await stoppedBy(() => depart(requests, from)), ["tunnel.service", "address.service"]);
    assert.equal(await stoppedBy(() => machine.become("address.service", "active")), []);
  });
}

test("a restart, a release and a stop leave it running, and a later destroy does not", async () => {
  const { requests, stoppedBy } = await running("Requires=db.service", { "db.service": service() });
  const release = [{ name: "app.service", text: service() }];

  assert.equal(await stoppedBy(() => requests.restart(APP, "restart")), []);
  assert.equal(
    await stoppedBy(() => requests.submit(release, { desired: undefined, replace: true }, "new")),
    [],
  );
  assert.equal(await stoppedBy(() => requests.desire(APP, "loaded", "stop", true)), []);
  assert.equal(await stoppedBy(() => requests.destroy(APP, "destroy")), ["db.service"]);
});

for (const relation of ["Requires", "Wants", "PartOf"]) {
  test(`it stays for another launched unit with ${relation}=`, async () => {
    const { requests, start, stoppedBy } = await running("Wants=db.service", { "db.service": global() }, [
      "m1",
    ]);
    await start({ "other.service": service(`${relation}=db.service`) });

    assert.equal(await stoppedBy(() => requests.destroy(APP, "first")), []);
    assert.equal(await stoppedBy(() => requests.destroy(["other.service"], "second")), ["db.service"]);
  });
}

test("it stays if it has been launched meanwhile", async () => {
  const { requests, stoppedBy } = await running("Requires=db.service", { "db.service": service() });

  await stoppedBy(() => requests.desire(["db.service"], "launched", "start"));
  assert.equal(await stoppedBy(() => requests.destroy(APP, "destroy")), []);
});

test("it also leaves with a loaded unit between the two", async () => {
  const { requests, stoppedBy } = await running("Wants=tunnel.service", {
    "address.service": global(),
    "tunnel.service": global("Requires=address.service"),
  });

  assert.ok((await stoppedBy(() => requests.destroy(["tunnel.service"], "go"))).includes("address.service"));
});

test("a running job finishes before its requirement stops", async () => {
  const { requests, machine, stoppedBy } = await running("Wants=job.service", {
    "db.service": global(),
    "job.service": global("Requires=db.service", "Type=oneshot\n"),
  });
  machine.become("job.service", "activating/start");

  assert.equal(await stoppedBy(() => requests.destroy(APP, "destroy")), []);
  assert.equal(await stoppedBy(() => machine.become("job.service", "inactive")), ["db.service"]);
});

test("unused units stop in the reverse order of After=", async () => {
  const { requests, stoppedBy } = await running("Wants=a.service b.service", {
    "a.service": global(),
    "b.service": global("After=a.service"),
  });

  assert.equal(await stoppedBy(() => requests.destroy(APP, "destroy")), ["b.service", "a.service"]);
});

test("units that want each other both stop", async () => {
  const { requests, stoppedBy } = await running("Wants=a.service", {
    "a.service": global("Wants=b.service"),
    "b.service": global("Wants=a.service"),
  });

  assert.equal((await stoppedBy(() => requests.destroy(APP, "destroy"))).sort(), ["a.service", "b.service"]);
});

test("a move waits for the stop, but not for ever", async () => {
  const { requests, machine, home, from, pass, stoppedBy } = await running("Requires=address.service", {
    "address.service": global(),
  });
  holdStop(machine, "address.service");

  await stoppedBy(() => departures["a move"](requests));
  assert.is(home("app.service"), from);

  await pass(10_000);
  assert.is(home("app.service"), from === "m1" ? "m2" : "m1");
});

test("a deferred stop survives a release of its unit, and is carried out once", async () => {
  const { requests, machine, stoppedBy } = await running("Requires=db.service", { "db.service": service() });
  const release = [{ name: "db.service", text: service("Description=2") }];

  assert.equal(await stoppedBy(() => requests.desire(["db.service"], "loaded", "early", true)), []);
  await stoppedBy(() => requests.submit(release, { desired: undefined, replace: true }, "release"));
  assert.ok(machine.done.includes("restart db.service"));

  assert.equal(await stoppedBy(() => requests.desire(APP, "loaded", "stop", true)), ["db.service"]);
  assert.equal(await stoppedBy(() => machine.become("db.service", "active")), []);
  assert.not.ok(machine.done.includes("restart db.service"));
});

for (const relation of ["stopped", "wanting"]) {
  test(`it stays while a unit of the machine's own is among the ${relation} ones`, async () => {
    const { requests, machine, pass, stoppedBy } = await running("Wants=tunnel.service other.service", {
      "address.service": global(),
      "other.service": global("Before=tunnel.service"),
      "tunnel.service": global("Requires=address.service"),
    });
    machine.dependents.set("tunnel.service", { [relation]: ["own.service"] });
    machine.become("own.service", "active");

    assert.equal(await stoppedBy(() => requests.destroy(APP, "destroy")), ["other.service"]);

    machine.become("own.service", "inactive");
    assert.equal(await stoppedBy(() => pass(5000)), ["tunnel.service", "address.service"]);
  });
}

test("a unit that ran before its user came stays, unless a later user has had to start it", async () => {
  const { requests, start, machine, stoppedBy } = await running("", { "vpn.service": global() }, ["m1"]);
  const user = { "user.service": service("Wants=vpn.service") };

  await start(user);
  assert.equal(await stoppedBy(() => requests.destroy(["user.service"], "first")), []);

  machine.become("vpn.service", "inactive");
  await start(user);
  machine.become("vpn.service", "active");
  assert.equal(await stoppedBy(() => requests.destroy(["user.service"], "second")), ["vpn.service"]);
});

test("a running OnFailure= page stays, with what it requires", async () => {
  const { requests, stoppedBy, replica } = await running("OnFailure=page.service\nWants=cache.service", {
    "cache.service": global(),
    "page.service": global("Requires=files.service"),
    "files.service": global(),
  });

  assert.equal(await stoppedBy(() => requests.desire(APP, "inactive", "unload")), ["cache.service"]);
  assert.equal(
    replica.state.events.filter(({ kind }) => kind === "also-stopped").map(({ unit }) => unit),
    ["cache.service"],
  );
});

test("the stop of an implicit handler in the middle of its run is recorded", async () => {
  const { requests, start, machines, pass, replica } = await leading("m1");
  const template = { name: "alert@.service", text: service("", "Type=oneshot\n") };
  await requests.submit([template], { desired: "inactive", replace: true }, "submit");
  await start({ "app.service": service("OnFailure=alert@%n.service") });

  machines.m1.become("alert@app.service.service", "activating");
  await Promise.all([requests.destroy(APP, "destroy"), pass(3000)]);

  assert.equal(
    replica.state.events.filter(({ kind }) => kind === "also-stopped").map(({ unit }) => unit),
    ["alert@app.service.service"],
  );
});

for (const [kind, more] of [
  ["placed", ""],
  ["global", "[X-Fleet]\nGlobal=true\n"],
]) {
  test(`every start of a ${kind} target reaches systemd, and that of a running service does not`, async () => {
    const { requests, start, machine, pass } = await running(
      "Wants=job.service",
      { "job.service": global("", "Type=oneshot\n") },
      ["m1"],
    );
    machine.become("job.service", "inactive");
    await start({ "batch.target": `[Unit]\nWants=job.service\n${more}` });
    machine.done.length = 0;

    for (const key of ["second", "third"]) {
      await Promise.all([requests.desire(["batch.target", ...APP], "launched", key), pass(1000)]);
    }

    assert.equal(
      machine.done.filter((line) => /^(re)?start /.test(line)),
      ["start batch.target", "start batch.target"],
    );
  });
}

test("a start waits for a stop of its requirement that is still on its way to systemd", async () => {
  const { requests, machine, pass, stoppedBy } = await running("Requires=db.service", {
    "db.service": service(),
  });
  const both = [...APP, "db.service"];
  const release = holdStop(machine, "db.service");

  await stoppedBy(() => requests.desire(both, "loaded", "stop", true));
  await stoppedBy(() => requests.desire(both, "launched", "start"));
  release();
  await pass(3000);

  const jobs = machine.done.filter((line) => /^(start|stop) /.test(line));
  assert.equal(
    [jobs[0], jobs.slice(1).sort()],
    ["stop db.service", ["start app.service", "start db.service"]],
  );
});

test.run();
