import { test } from "uvu";
import * as assert from "uvu/assert";
import { lead } from "../../../src/core/leader/leader.ts";
import { isReloadChange } from "../../../src/core/unit/live-change.ts";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { requestRollout } from "../../../src/features/rollouts/requests.ts";
import { leading } from "../../core/leader/leading.ts";
import { fakeMachine } from "../../core/leader/link.ts";

// ReloadOnChange= with a real leader. Each machine records what it does to the process, and which file it then has.

const name = "app.service";
const CHECKED = "HealthCheck=tcp:80";
const GLOBAL = "[X-Fleet]\nGlobal=yes";
const refused = { kind: "bad", reason: "Connection refused" };

const textWith = (options = "", service = ""): string =>
  `[Service]\nExecStart=/bin/app\nExecReload=/bin/reload\n${service}\n[X-Flotilla]\nReloadOnChange=yes\nFile=conf:/etc/app\n${options}\n`;

const filesWith = (version: string) => [{ kind: "file" as const, name: "conf/a", text: version }];

async function scene(options = "") {
  const cluster = await leading("m1", "m2");
  const { requests, machines, replica, pass } = cluster;
  const given = (version: string) => [{ name, text: textWith(options), files: filesWith(version) }];
  await requests.submit(given("v1"), { desired: "launched", replace: true }, "v1");
  await pass(3_000);

  const events: string[] = [];

  /** What happens instead of the reload of a version. */
  const instead = {};
  const watch = (id: string): void => {
    const machine = machines[id];
    for (const verb of ["start", "restart", "stop", "reloadUnit"]) {
      const original = machine.link[verb];
      machine.link[verb] = async (unit: string) => {
        const version = machine.files.get(`/run/flotilla-files/${name}/conf/a`);
        if (unit === name) events.push(`${verb.replace("Unit", "")} ${version}`);
        return (verb === "reloadUnit" && (await instead[version]?.(machine))) || original(unit);
      };
    }
  };
  for (const id of Object.keys(machines)) watch(id);

  return {
    ...{ ...cluster, events, instead, watch },
    release: (version: string) =>
      requests.submit(given(version), { desired: undefined, replace: true }, version),
    rollOut: (version: string) => requestRollout(requests, { units: given(version) }, version),
    /** The stored version, once it is accepted. */
    version: () => !replica.state.units.get(name).trial && replica.state.units.get(name).files[0].text,
  };
}

test("the option is refused without ExecReload=", () => {
  assert.throws(() => parseUnit(name, textWith("", "ExecReload=")), /requires ExecReload=/);
});

test("what only a start reads needs a restart", () => {
  const reloads = (service: string, options = ""): boolean => {
    const [before, after] = ["A=1", "A=2"].map((one) =>
      parseUnitWith(name, textWith(options, service), filesWith(one)),
    );
    return isReloadChange(before, after);
  };

  for (const service of [
    "",
    "ExecStart=/bin/app -c /etc/app/a",
    "BindReadOnlyPaths=%t/flotilla-files/%n/conf:/a",
  ]) {
    assert.ok(reloads(service), service);
  }

  for (const service of [
    "EnvironmentFile=-/etc/app/a",
    "EnvironmentFile=/etc/app/*",
    "LoadCredential=a:%t/flotilla-files/%n/conf",
    "ExecStart=-/etc/app/a",
    "ExecStart=/bin/podman run -v %t/flotilla-files/%n/conf/a:/a image",
  ]) {
    assert.not(reloads(service), service);
  }

  assert.not(reloads("", "ReloadOnChange=no"));
  assert.not(
    isReloadChange(
      parseUnitWith(name, textWith(), filesWith("1")),
      parseUnitWith(name, textWith("", "Nice=1"), filesWith("2")),
    ),
  );
});

for (const [kind, options, expected] of [
  ["a unit", CHECKED, ["reload v2"]],
  ["an exclusive unit", "Exclusive=yes", ["reload v2"]],
  ["a global unit", GLOBAL, ["reload v2", "reload v2"]],
] as const) {
  for (const way of ["release", "rollOut"] as const) {
    test(`${way} reloads ${kind} once`, async () => {
      const cluster = await scene(options);
      await cluster[way]("v2");
      await cluster.pass(30_000);
      assert.equal([cluster.events, cluster.version()], [expected, "v2"]);
    });

    test(`${way} of ${kind} returns to the former files if the reload fails`, async () => {
      const cluster = await scene(options);
      cluster.instead.v2 = () => "failed";
      await cluster[way]("v2");
      await cluster.pass(30_000);
      assert.equal([[...new Set(cluster.events)], cluster.version()], [["reload v2", "reload v1"], "v1"]);
    });

    test(`${way} of ${kind} starts the former revision if the signal ends the process`, async () => {
      const cluster = await scene(options);
      cluster.instead.v2 = (machine) => {
        cluster.clock.after(50, () => machine.become(name, "inactive"));
      };
      await cluster[way]("v2");
      await cluster.pass(30_000);
      assert.is(cluster.version(), "v1");
      assert.ok(cluster.events.includes("start v1"), cluster.events.join());
    });
  }
}

test("a check that fails only some time after the reload brings the former files back", async () => {
  const { release, pass, instead, clock, events, version } = await scene(`${CHECKED}\nHealthInterval=1min`);
  instead.v2 = ({ sick }) => void clock.after(3_500, () => sick.set("80", refused));
  instead.v1 = ({ sick }) => sick.clear();
  await release("v2");
  await pass(30_000);
  assert.equal([events, version()], [["reload v2", "reload v1"], "v1"]);
});

test("a process that the former files do not heal is restarted", async () => {
  const { release, pass, instead, events } = await scene(CHECKED);
  instead.v2 = ({ sick }) => void sick.set("80", refused);
  await release("v2");
  await pass(30_000);
  assert.equal(events, ["reload v2", "reload v1", "restart v1"]);
});

for (const [when, reload, expected] of [
  ["during", () => new Promise(() => {}), ["reload v2", "reload v2"]],
  ["after", () => {}, ["reload v2"]],
] as const) {
  test(`a leader that takes over ${when} a reload completes the release`, async () => {
    const { release, pass, instead, leader, options, machines, events, version, watch } = await scene();
    instead.v2 = reload;
    await release("v2");
    await pass(500);
    leader.end();
    instead.v2 = undefined;

    for (const [id, before] of Object.entries(machines)) {
      const after = fakeMachine(id);
      const maps = (one) => [one.files, one.started, one.active, one.link.inventory.stops];
      for (const [index, map] of maps(before).entries())
        for (const entry of map) maps(after)[index].set(...entry);

      machines[id] = after;
      watch(id);
    }

    const next = lead({ ...options, connect: async ({ id }) => machines[id].link });
    await pass(30_000);
    next.end();
    assert.equal([events, version()], [expected, "v2"]);
  });
}

test("a move during a reload starts the unit with the new files", async () => {
  const { release, pass, instead, requests, home, events, version } = await scene();
  instead.v2 = () => new Promise(() => {});
  const to = home(name) === "m1" ? "m2" : "m1";
  await release("v2");
  await pass(500);
  const moving = requests.move(name, to, "move");
  await pass(120_000);
  await moving;
  assert.equal(
    [[...new Set(events)], version(), home(name)],
    [["reload v2", "stop v2", "start v2"], "v2", to],
  );
});

test("a reload that hangs is rolled back", async () => {
  const { release, pass, instead, version } = await scene();
  instead.v2 = () => new Promise(() => {});
  await release("v2");
  await pass(100_000);
  assert.is(version(), "v1");
});

test("a unit that has failed is started, and a stopped one is left alone", async () => {
  const { release, pass, machines, home, requests, events } = await scene();
  machines[home(name)].become(name, "failed");
  await release("v2");
  await pass(10_000);
  await requests.desire([name], "loaded", "stop");
  await pass(1_000);
  await release("v3");
  await pass(10_000);
  assert.equal(events, ["start v2", "stop v2"]);
});

test.run();
