import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/unit/unit.ts";
import { leading } from "../leading.ts";

const service = (...lines) => `[Service]\nExecStart=/bin/x\n[X-Flotilla]\n${lines.join("\n")}\n`;
const declared = ["Data=/var/lib/app", "DataBackup=/nas/app"];
const derived = ["flotilla-restore@app.service", "flotilla-backup@app.service", "flotilla-backup@app.timer"];
const codeOf = (promise) =>
  promise.then(
    () => "ok",
    ({ code }) => code,
  );

async function cluster() {
  const made = await leading("m1", "m2");
  let key = 0;
  const submit = async (name, text, secret = "one") => {
    const files = text.includes("DataBackup") ? [{ kind: "file", name: "restic.env", text: secret }] : [];
    await made.orders.submit([{ name, text, files }], { desired: "launched", replace: true }, `k${++key}`);
    await made.pass(1000);
  };
  await submit("app.service", service(...declared));
  return { ...made, submit, state: made.replica.state };
}

test("derived units follow their service, its secret and its declaration", async () => {
  const { submit, state, home, orders, leader } = await cluster();
  assert.ok(state.placements.get("app.service").exclusive);
  for (const name of derived)
    assert.equal([home(name), state.units.get(name).desired], [home("app.service"), "inactive"]);
  const { generation } = state;
  await submit("app.service", service(...declared));
  assert.is(state.generation, generation, "an unchanged start restarts nothing");
  await submit("app.service", service(...declared), "two");
  for (const name of derived.slice(0, 2))
    assert.equal(
      state.units.get(name).files.map(({ text, isSecret }) => [text, isSecret]),
      [["two", true]],
    );
  await submit("app.service", service());
  assert.equal([...state.units.keys()], ["app.service"]);
  await submit("app.service", service("Data=/var/lib/app", "DataStandby=btrfs"));
  assert.ok(leader.view.catalog.get(derived[1]).flotilla.backup.isForMachine);
  await orders.destroy(["app.service"], "destroy");
  assert.is(state.units.size, 0);
  leader.end();
});

test("no other unit shares the repository or the data, and derived units take no orders", async () => {
  const { submit, orders, leader } = await cluster();
  assert.is(await codeOf(submit("other.service", service(...declared))), "backup-repository-taken");
  assert.is(await codeOf(submit("save.service", service("Backup=app.service"))), "backup-ambiguous");
  for (const name of derived) assert.is(await codeOf(orders.destroy([name], name)), "data-part");
  leader.end();
});

test("a declaration that cannot work is refused", () => {
  for (const [line, message] of [
    ["Data=", /needs a data directory/],
    ["Data=/", /cannot be understood/],
    ["DataBackup=", /exactly one of/],
    ["DataStandby=btrfs", /exactly one of/],
    ["DataBackup=backups", /cannot be understood/],
    ["DataBackup=/var/lib/app/b", /inside the data directory/],
    ["DataKind=postgres", /cannot be understood/],
    ["DataKeep=last=0", /cannot be understood/],
    ["DataInterval=0", /cannot be understood/],
    ["DataHook=true", /needs a step/],
    ["Exclusive=no", /is exclusive/],
    ["[X-Fleet]\nGlobal=true", /Global=/],
  ])
    assert.throws(() => parseUnit("app.service", service(...declared, line)), message, line);
  assert.throws(() => parseUnit("app@1.service", service(...declared)), /single service/);
});

test.run();
