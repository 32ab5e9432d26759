import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropIn } from "../../../../src/core/lease/drop-in.ts";
import { findOwnRuns } from "../../../../src/core/reconcile/own-files.ts";
import { machine } from "../../cluster/state.ts";
import { leading } from "../leading.ts";

const NOTES = "notes.service";
const plain = "[Service]\nExecStart=/bin/true\n";
const exclusive = `${plain}[X-Flotilla]\nExclusive=yes\n`;
const own = { name: NOTES, file: `/etc/systemd/system/${NOTES}`, pid: 7, cgroup: `/system.slice/${NOTES}` };

function runOwn(machine) {
  machine.link.findRunning = async (names) => (names.includes(NOTES) ? [own] : []);
  machine.become(NOTES, "active");
}

const stopsOf = ({ done }) => done.filter((line) => /^(stop|restart) notes/.test(line));

test("a unit is refused when it is exclusive, also through the unit that requires it", async () => {
  const { requests, machines, replica } = await leading("m1", "m2");
  runOwn(machines.m2);

  const submit = (name, text, desired) =>
    requests
      .submit([{ name, text }], { desired, replace: true }, name + text + desired)
      .catch(({ code }) => code);

  assert.is(await submit(NOTES, exclusive, "launched"), "unit-name-reserved");
  assert.is(replica.state.units.size, 0);

  await submit(NOTES, plain);
  assert.is(
    await submit("app.service", `[Unit]\nRequires=${NOTES}\n${exclusive}`, "loaded"),
    "unit-name-reserved",
  );
  assert.equal([...replica.state.units.keys()], [NOTES]);
});

test("an exclusive unit can be submitted beside the owner's, but not loaded or launched", async () => {
  const { requests, machines } = await leading("m1", "m2");
  runOwn(machines.m2);
  await requests.submit([{ name: NOTES, text: exclusive }], { desired: undefined, replace: true }, "submit");

  for (const desired of ["loaded", "launched"]) {
    assert.is(
      await requests.desire([NOTES], desired, desired).catch(({ code }) => code),
      "unit-name-reserved",
    );
  }
});

test("a unit that has run starts again beside a namesake on a machine that cannot have it", async () => {
  for (const [constraint, expected] of [
    ["[X-Fleet]\nMachineID=m1\n", undefined],
    ["", "unit-name-reserved"],
  ]) {
    const { requests, machines, start, pass } = await leading("m1", "m2");
    await start({ [NOTES]: exclusive + constraint });
    await Promise.all([requests.desire([NOTES], "loaded", "stop", true), pass(3000)]);
    runOwn(machines.m2);

    const answer = requests.desire([NOTES], "launched", "again").catch(({ code }) => code);
    assert.is((await Promise.all([answer, pass(3000)]))[0], expected);
  }
});

test("a stopped unit is refused beside a running member of its group, and if it loses its pin", async () => {
  const { requests, machines, start, pass, home } = await leading("m1", "m2");
  const settled = async (request) => (await Promise.all([request.catch(({ code }) => code), pass(3000)]))[0];

  await start({ [NOTES]: exclusive, "side.service": `${exclusive}[X-Fleet]\nMachineOf=${NOTES}\n` });
  await settled(requests.desire([NOTES], "loaded", "stop", true));
  runOwn(machines[home(NOTES) === "m1" ? "m2" : "m1"]);
  assert.is(await settled(requests.desire([NOTES], "launched", "again")), "unit-name-reserved");

  const replace = (text, desired) =>
    settled(requests.submit([{ name: NOTES, text }], { desired, replace: true }, text));

  assert.is.not(await replace(`${exclusive}[X-Fleet]\nMachineID=${home(NOTES)}\n`), "unit-name-reserved");
  assert.is(await replace(exclusive, "launched"), "unit-name-reserved");
});

test("the owner's process outlasts a unit that is not exclusive", async () => {
  const { requests, machines, start, pass } = await leading("m1");
  runOwn(machines.m1);
  await start({ [NOTES]: plain });

  await Promise.all([requests.destroy([NOTES], "destroy"), pass(3000)]);
  assert.equal(stopsOf(machines.m1), []);
  assert.not.ok([...machines.m1.files.keys()].some((path) => path.includes(NOTES)));
});

test("a stop is refused although the machine is slow to say whose process it is", async () => {
  const { leader, requests, machines, start, pass, clock } = await leading("m1");
  runOwn(machines.m1);
  await start({ [NOTES]: plain });

  leader.controllers.get("m1").link.findRunning = () =>
    new Promise((resolve) => clock.after(8_000, () => resolve([own])));

  const answer = requests.desire([NOTES], "loaded", "stop", true).catch(({ code }) => code);
  assert.is((await Promise.all([answer, pass(10_000)]))[0], "unit-name-reserved");
});

test("a unit that has the name as an alias is the owner's, although a package provides it", async () => {
  const file = "/lib/systemd/system/notes-server.service";
  const link = { findRunning: async () => [{ ...own, file, isAlias: true }] };

  assert.is((await findOwnRuns(link, { of: () => ({ text: plain }) }, [NOTES])).length, 1);
});

test("a submission warns if its file would hide that of a running unit", async () => {
  const warningsWith = async (name, file) => {
    const { requests, machines } = await leading("m1");
    machines.m1.link.findRunning = async () => [{ ...own, name, file }];

    const options = { desired: undefined, replace: true };
    const [{ warnings }] = await requests.submit([{ name, text: plain }], options, "key");
    return warnings.map(({ message }) => message).join();
  };

  assert.match(await warningsWith(NOTES, `/run/systemd/generator/${NOTES}`), "takes that process over");
  assert.match(await warningsWith("web@1.service", "/etc/systemd/system/web@.service"), "web@.service");
  assert.not.match(await warningsWith(NOTES, own.file), "takes that process over");
});

test("a second run of an exclusive unit is known while it lasts", async () => {
  const { leader, machines, start, home, pass } = await leading("m1", "m2");
  await start({ [NOTES]: exclusive });

  const other = machines[home(NOTES) === "m1" ? "m2" : "m1"];
  runOwn(other);
  await pass(11_000);
  assert.equal(
    leader.escapes.of(NOTES).map(({ pid, claim }) => [pid, claim]),
    [[7, own.file]],
  );

  other.link.findRunning = async () => [];
  await pass(11_000);
  assert.is(leader.escapes.of(NOTES), undefined);
});

test("a namesake on a witness, or on a machine that the group cannot use, is no second run", async () => {
  const beside = await leading("m1", { ...machine("m2"), isWitness: true });
  runOwn(beside.machines.m2);
  await beside.start({ [NOTES]: exclusive });

  const pinned = await leading("m1", "m2");
  await pinned.start({
    [NOTES]: exclusive,
    "side.service": `[Unit]\nRequires=${NOTES}\n${plain}[X-Fleet]\nMachineID=m1\n`,
  });
  runOwn(pinned.machines.m2);

  for (const { leader, machines, pass } of [beside, pinned]) {
    await pass(11_000);
    assert.equal([machines.m1.active.get(NOTES), leader.escapes.of(NOTES)], ["active", undefined]);
  }
});

test("a process in the lease's slice is never the owner's, even without a gate or a note of its start", async () => {
  const seen = { text: exclusive, dropIn: dropIn({ name: NOTES, text: exclusive, isExclusive: true }) };

  const countIn = async (cgroup) => {
    const link = { findRunning: async () => [{ ...own, cgroup }] };
    return (await findOwnRuns(link, { of: () => seen }, [NOTES])).length;
  };

  assert.equal([await countIn(`/flotilla.slice/${NOTES}`), await countIn(own.cgroup)], [0, 1]);
});

test.run();
