import { test } from "uvu";
import * as assert from "uvu/assert";
import { maxEntryBytes } from "../../../../src/core/raft/proposals.ts";
import { parseUnit, parseUnitWith } from "../../../../src/core/unit/unit.ts";
import { dryRun } from "../../../../src/features/apply/requests.ts";
import { requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { leading } from "../leading.ts";

const numbers = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

const large = (number: number, version = 1) => ({
  name: `s${number}.service`,
  text: `[Service]\nExecStart=/bin/s ${version}\n#${"x".repeat(220_000)}\n`,
});

const withData = (number: number) => ({
  name: `s${number}.service`,
  text: `[Service]\nExecStart=/bin/s\n[X-Flotilla]\nData=/var/lib/s${number}\nDataBackup=/srv/b/s${number}\n#${"x".repeat(50_000)}\n`,
  files: [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=example\n" } as const],
});

const codeOf = (work: Promise<unknown>) => work.catch(({ code }) => code);
const start = { desired: "launched", replace: true } as const;

/** A leader whose log has Raft's limit, and refuses entries after `log.left` more submissions. */
async function withLog(run: (cluster, log: { left: number; submissions: number }) => Promise<void>) {
  const cluster = await leading("m1", "m2");
  const log = { left: Number.POSITIVE_INFINITY, submissions: 0 };
  const { propose } = cluster.consensus;

  cluster.consensus.propose = async (data) => {
    if (Buffer.byteLength(data) > maxEntryBytes) throw new Error("the entry is too large");
    if (data.includes('"kind":"submit"') && ++log.submissions > log.left) throw new Error("interrupted");
    return propose(data);
  };

  try {
    await run(cluster, log);
  } finally {
    cluster.leader.end();
  }
}

const desiredOf = ({ replica }) => [...replica.state.units.values()].map(({ desired }) => desired);

test("a long unit is parsed only once while its files are the same", () => {
  const text = `[X-Flotilla]\nSecret=s\n[Service]\nExecStart=/bin/x\n${"Environment=A=b\n".repeat(5_000)}`;
  const read = (secret) => parseUnitWith("a.service", text, [{ kind: "file", name: "s", text: secret }]);
  assert.is(read("one").flotilla, read("one").flotilla);

  const stored = structuredClone(read("one").attachments);
  assert.is(parseUnit("a.service", text, "a.service", stored).attachments, stored);
  assert.equal([read("two").attachments[0].text, read("two").attachments[0].isSecret], ["two", true]);
});

test("an interrupted submission has started nothing, and the same request completes it", () =>
  withLog(async (cluster, log) => {
    const { requests, replica, leader } = cluster;
    const given = numbers(100).map(withData);
    log.left = 3;
    assert.is(await requests.submit(given, start, "key").catch(({ message }) => message), "interrupted");
    assert.equal([...new Set(desiredOf(cluster))], ["inactive"]);

    const services = given.filter(({ name }) => replica.state.units.has(name));
    assert.is(replica.state.units.size, 4 * services.length, "each service has its derived units");

    log.left = Number.POSITIVE_INFINITY;
    assert.is((await requests.submit(given, start, "key")).length, 100);
    assert.is(replica.state.units.size, 400);
    assert.is(desiredOf(cluster).filter((desired) => desired === "launched").length, 100);
    assert.ok(leader.view.catalog.get("s100.service").flotilla.data);

    await requests.desire(["s1.service"], "inactive", "stop");
    await requests.submit(given, start, "key");

    assert.is(
      replica.state.units.get("s1.service").desired,
      "inactive",
      "a repeated request changes nothing",
    );
  }));

test("a large submission changes nothing if one unit differs or is refused", () =>
  withLog(async ({ requests, replica }) => {
    await requests.submit([large(12, 2)], { desired: undefined, replace: false }, "first");
    const given = numbers(12).map((number) => large(number));
    const answer = await requests.submit(given, { desired: undefined, replace: false }, "differs");
    assert.is(answer.at(-1).outcome, "differs");
    assert.is(
      await codeOf(requests.submit([...given, { name: "e.service", text: "" }], start, "empty")),
      "unit-file-invalid",
    );
    assert.is(replica.state.units.size, 1);
  }));

test("running units that are rolled back together must fit into one entry", () =>
  withLog(async ({ requests, replica, pass }) => {
    const version = (count: number, number: number) => numbers(count).map((one) => large(one, number));
    await requests.submit(version(12, 1), start, "first");
    await pass(2000);
    assert.is(await codeOf(requests.submit(version(12, 2), start, "all")), "proposal-too-large");
    assert.ok([...replica.state.units.values()].every(({ text }) => text.includes("/bin/s 1")));

    await requests.submit([...version(8, 2), large(13), large(14), large(15)], start, "some");
    const trials = [...replica.state.units.values()].flatMap(({ trial }) => trial?.since ?? []);
    assert.is(trials.length, 8);
    assert.is(new Set(trials).size, 1);
    assert.is(replica.state.units.get("s15.service").desired, "launched");
  }));

test("a rollout records equal definitions once", () =>
  withLog(async ({ requests, pass }) => {
    const version = (number: number) =>
      numbers(12).map((one) => ({ ...large(1, number), name: `w@${one}.service` }));

    await requests.submit(version(1), start, "first");
    await pass(2000);
    assert.is((await requestRollout(requests, { units: version(2) }, "second")).name, "w@.service");
  }));

test("a machine is asked about the directories of many services in few calls", () =>
  withLog(async ({ requests, machines }) => {
    let calls = 0;
    for (const id of ["m1", "m2"]) {
      machines[id].link.lookAhead = async (_mounts, _units, questions) => {
        calls++;
        const answer = (one) => (/^files .*\/s55$/.test(one) ? "present" : "missing");
        return { answers: new Map(questions.map((one) => [one, answer(one)])) };
      };
    }

    const given = numbers(60).map(withData);
    const refusal = await dryRun(requests, given, [
      { action: "submit", names: given.map(({ name }) => name) },
    ]).catch((error) => error);
    assert.match(refusal.message, "several machines have files of s55.service");
    assert.ok(calls <= 6, `${calls} calls`);
  }));

test.run();
