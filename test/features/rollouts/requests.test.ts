import { test } from "uvu";
import * as assert from "uvu/assert";
import { requestRollback } from "../../../src/features/rollouts/requests.ts";
import { leading } from "../../core/leader/leading.ts";

const web = (version: number) => `[Service]\nExecStart=/bin/web ${version}\n[X-Flotilla]\nExclusive=yes\n`;
const name = "web.service";

async function scene(...texts: readonly string[]) {
  const cluster = await leading("m1", "m2");
  for (const text of texts) {
    await cluster.start({ [name]: text });
    await cluster.pass(1000);
  }

  const machine = cluster.machines[cluster.home(name)!]!;
  const starts = () => machine.done.filter((step) => step === `start ${name}`).length;
  const record = () => cluster.replica.state.units.get(name);
  return { ...cluster, machine, starts, record };
}

test("a rollback is a trial of what ran before, with one start where the unit is; another one takes it back", async () => {
  const { requests, record, starts, home, pass } = await scene(web(1), web(2));
  const [before, there] = [starts(), home(name)];
  await requestRollback(requests, [{ name }], "k1");
  assert.is(record()?.text, web(1));
  assert.ok(record()?.trial);

  await pass(2000);
  assert.is(record()?.trial, undefined);
  assert.equal([starts(), home(name)], [before + 1, there]);

  await requestRollback(requests, [{ name }], "k2");
  assert.is(record()?.text, web(2));

  await requestRollback(requests, [{ name, to: 3 }], "k3");
  assert.is(record()?.text, web(1));
});

test("a rollback that is sent again with its key happens once", async () => {
  const { requests, record } = await scene(web(1), web(2));
  await requestRollback(requests, [{ name }], "k1");
  await requestRollback(requests, [{ name }], "k1");
  await requestRollback(requests, [{ name, to: 1 }], "k1");
  assert.is(record()?.text, web(1));
});

test("former contents that do not start any more are taken back, and marked", async () => {
  const { requests, record, machine, clock, pass, replica } = await scene(web(1), web(2));
  const { start } = machine.link;
  machine.link.start = async (unit) => {
    const result = await start(unit);
    const text = machine.files.get(`/run/systemd/system/${unit}`) ?? "";
    if (text.includes("web 1")) clock.after(100, () => machine.become(unit, "failed"));
    return result;
  };

  await requestRollback(requests, [{ name }], "k1");
  await pass(3000);
  assert.is(record()?.text, web(2));
  assert.match(replica.state.formerRevisions.get(name)?.[0]?.notKept ?? "", /web.service failed on/);

  const refused = await requestRollback(requests, [{ name }], "k2").catch((error) => error);
  assert.is(refused.code, "revision-not-found");
});

test("secrets come back, and a unit that is stopped stays stopped", async () => {
  const { requests, machine, home, pass, record } = await scene(web(1));
  const text = `${web(2)}Secret=key\n`;

  const give = (secret: string) =>
    requests.submit(
      [{ name, text, files: [{ kind: "file", name: "key", text: secret }] }],
      { desired: "launched", replace: true },
      secret,
    );

  for (const secret of ["one", "two"]) {
    await give(secret);
    await pass(2000);
  }

  await requests.desire([name], "loaded", "k1");
  await requestRollback(requests, [{ name }], "k2");
  await pass(2000);
  assert.is(machine.files.get(`/run/flotilla-files/${name}/key`), "one");
  assert.equal([record()?.desired, machine.active.get(name) === "active"], ["loaded", false]);
  assert.ok(home(name));
});

test("several units go back together or not at all; global units and instances do, too", async () => {
  const { requests, start, replica } = await scene(web(1), web(2));
  const agent = (version: number) => `[Service]\nExecStart=/bin/agent ${version}\n[X-Fleet]\nGlobal=true\n`;
  const textOf = (unit: string) => replica.state.units.get(unit)?.text;

  for (const version of [1, 2]) {
    await start({ "agent.service": agent(version), "x@1.service": agent(version) });
  }

  await start({ "new.service": web(1) });
  const units = ["agent.service", "x@1.service", name].map((each) => ({ name: each }));
  const refused = await requestRollback(requests, [...units, { name: "new.service" }], "k1").catch(
    (error) => error,
  );
  assert.match(refused.message, "new.service has no earlier revision");
  assert.is(textOf("agent.service"), agent(2));

  await requestRollback(requests, units, "k2");
  assert.equal(
    units.map((unit) => textOf(unit.name)),
    [agent(1), agent(1), web(1)],
  );
});

test.run();
