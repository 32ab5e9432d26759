import { machine as enrolment } from "../core/cluster/state.ts";
import { mirrored } from "../features/sync-volumes/volume.ts";

const lease = { ttlMs: 5_000, marginMs: 1_000 };
const unit = "db.service";
const by = "backup.service";
const volume = "vol";
const attach = "flotilla-attach@vol.service";
const template = "pg@.service";
const [first, second] = ["pg@1.service", "pg@2.service"];
const problem = { code: "driver-failed", message: "exit 1" };

/**
 * Commands that cause every kind of event, in each of its variants. `state` is the one that they are applied to. A format that
 * lacks a command refuses it.
 */
export function* eventLog(state) {
  const boot = (machine) => ({ machine, bootId: state.machines.get(machine).bootId });

  const held = (name) => {
    const { machine, bootId, generation } = state.placements.get(name);
    return { machine, bootId, units: [{ unit: name, generation }] };
  };

  const submit = (names, text, more = {}) => {
    const units = names.map((name) => ({ name, text, hash: text }));
    return { kind: "submit", units, replace: true, again: [], wereGlobal: [], desired: "launched", ...more };
  };

  const place = (name, machine) => {
    const units = [{ unit: name, exclusive: false, resources: [] }];
    return { kind: "place", ...boot(machine), units, reason: "it is the least loaded" };
  };

  const release = (name, proof = {}) => {
    const { machine, bootId } = held(name);
    return { kind: "release", held: held(name), proof: { kind: "stopped", machine, bootId, ...proof } };
  };

  const found = (origin) => {
    const { machine, generation } = state.placements.get(unit);
    return { kind: "newest-data", unit, machine, stay: generation, origin, isMarked: true };
  };

  function* startOn(machine, origin) {
    yield release(unit);
    yield place(unit, machine);
    yield found(origin);
  }

  yield { kind: "found", cluster: "c", lease };
  yield { kind: "raise-format", to: state.format + 1 };
  yield { kind: "hand-over", to: "m2", gains: ["a", "b"] };
  yield { kind: "set-lease", lease };
  yield { kind: "pause", termMs: 7_500 };
  for (const durationMs of [60_000, 0, 60_000]) yield { kind: "maintenance", durationMs };
  yield { kind: "maintenance-over", until: state.maintenance?.until };
  yield { kind: "create-token", token: { name: "ci", role: "read" } };
  yield { kind: "revoke-token", name: "ci" };
  yield { kind: "member-keys", member: "m3", keys: {} };
  yield { kind: "revoke-member", member: "m3" };

  for (const machine of ["a", "b", "c"]) {
    yield { kind: "enrol", machine: enrolment(machine) };
    yield { kind: "machine-up", machine, bootId: "1" };
  }

  const waiting = { standing: "waiting", found: [] };
  state.restored = { from: "old", savedAt: 0, machines: { a: waiting, b: waiting } };
  yield { kind: "adopt-machine", machine: "a", from: "old" };
  yield { kind: "account", ...boot("a"), found: [unit, by] };
  yield { kind: "account", ...boot("b"), found: [] };

  for (const value of ["eu", null]) {
    yield { kind: "set-metadata", changes: [{ machine: "a", key: "zone", value }] };
  }

  for (const isDrained of [true, false]) yield { kind: "set-drained", machine: "a", isDrained };

  const device = {
    run: { kind: "agent", name: "ipmi" },
    settings: { ip: "bmc" },
    secrets: { password: "SECRET" },
  };

  for (const each of [device, null]) yield { kind: "set-fence", machine: "a", device: each };

  yield { kind: "reboot", machines: [boot("a"), boot("b")], mayInterrupt: false };
  yield { kind: "reboot-turn", ...boot("a"), isLock: false };
  yield { kind: "machine-up", machine: "a", bootId: "2" };
  yield { kind: "reboot-over", machine: "a", bootId: "1" };
  yield { kind: "cancel-reboots" };

  for (const kind of ["reboot-over", "cancel-reboots", "reboots-stopped"]) {
    yield { kind: "reboot-turn", ...boot("b"), isLock: true };
    yield { kind, ...boot("b"), reason: "a unit is down" };
  }

  yield submit([unit, by, attach, first, second], "1");
  for (const name of [unit, by, attach, first]) yield place(name, "a");
  yield place(second, "b");

  for (const goesBack of [true, false]) {
    yield submit([unit], "2", { onTrial: [unit] });
    const units = [{ unit, generation: state.units.get(unit).generation }];
    yield { kind: "end-trial", units, goesBack, reason: "it was checked", again: [] };
  }

  for (const desired of ["loaded", "launched", "launched"]) {
    yield { kind: "set-desired", names: [by], desired, again: [by] };
  }

  yield { kind: "move", to: "b", from: [held(by)], reason: "on request" };
  yield { kind: "stay", machine: "a", units: [by], reason: "it does not stop" };
  yield { kind: "renew-generation", held: held(by), reason: "its lease expired" };

  for (const isHealthy of [false, true]) {
    yield { kind: "health", held: held(by), isHealthy, reason: "status 500", counts: false };
  }

  if (state.format >= 12) {
    for (const result of ["signal", "exit-code", "oom-kill"]) {
      yield { kind: "crashed", unit: by, machine: "a", result, status: 9 };
    }
  }

  if (state.format >= 16) {
    yield { kind: "memory-low", machine: "a", availableBytes: 40 << 20 };
    yield { kind: "out-of-memory", unit: by, machine: "a", at: 0 };
    yield { kind: "fence-rebooted", machine: "a", cause: "processes" };
    yield { kind: "memory-recovered", machine: "a" };
  }

  yield { kind: "failed", held: held(by), givesUp: "it keeps failing" };
  yield { kind: "done", held: held(by) };

  for (const [changes, phases] of [
    [{}, ["completed"]],
    [{ [by]: { to: 0 } }, ["reverting", "failed"]],
  ] as const) {
    yield { kind: "rollout-begin", plan: { name: by, units: [by], changes }, steps: [] };
    for (const phase of phases) {
      const { id, serial } = state.rollouts.get(by) ?? {};
      yield { kind: "rollout-advance", name: by, id, serial, progress: { phase, reason: "status 500" } };
    }
  }

  yield found("restored");
  yield { kind: "replication-keys", unit, current: { private: "SECRET" }, next: { private: "SECRET" } };
  yield { kind: "data-rewound", unit, machine: "a", snapshot: "s1" };
  yield* startOn("b", "restored");
  yield { kind: "dataset-paths", unit, paths: { directory: "/srv/db" } };
  yield { kind: "data-rewound", unit, machine: "b", snapshot: "s1" };

  if (state.format >= 14) {
    const { stay } = state.newestData.get(unit);
    for (const machine of ["a", "b"]) yield* startOn(machine, "restored");
    yield { kind: "lost-writes-compared", unit, stay, outcome: { files: 2, lastWriteAt: 1 } };
  }

  yield { kind: "backup-failed", unit, by, startedAt: 1 };
  yield { kind: "backup-late", unit, by, lastAt: null, maxAgeMs: 90_000 };
  yield { kind: "saved", unit, by, machine: "a", startedAt: 2 };

  for (const result of ["no snapshot", null]) {
    yield { kind: "verified", unit, by, machine: "a", snapshot: null, problem: result };
  }

  yield* startOn("a", "restored");
  yield* startOn("a", "restored");
  yield release(unit);
  yield { kind: "saved", unit, by, machine: "a", startedAt: 1e6, last: held(by).units[0].generation };
  yield place(unit, "b");
  yield found("restored");
  yield* startOn("a", "stale");
  yield* startOn("a", "left");
  yield { kind: "copy-place", unit, stay: state.newestData.get(unit).stay, machine: "b" };
  yield { kind: "backup-failed", unit, by, startedAt: 2e6 };
  yield { kind: "replace-standby", unit, number: state.newestData.get(unit).copy.number, machine: "c" };

  if (state.format >= 12) {
    const { number } = state.newestData.get(unit).copy;
    yield { kind: "replica-checked", unit, number, bootId: boot("c").bootId, damage: "a file is corrupt" };
  }

  if (state.format >= 17) {
    yield { kind: "copy-outdated", unit, number: state.newestData.get(unit).copy.number, endsAt: 1e6 };
    yield { kind: "data-outdated", unit, machine: "b", expected: 1, stay: 1, directory: "/d", path: "/d" };
  }

  if (state.format >= 14) {
    const snapshot = { id: "abcd", time: "2026-01-01T00:00:00.000Z", by, machines: ["c"] };
    yield { kind: "restore-points", datasets: [{ service: unit, snapshot, units: [], isKept: false }] };
    yield { kind: "pin-deleted", unit, machine: "c", id: snapshot.id };
    yield { kind: "history-shortened", unit, machine: "c" };
  }

  yield release(by, { kind: "new-boot", now: "3" });
  yield place(by, "c");
  yield { kind: "suspect", machine: "c", reason: "connection refused" };
  yield { kind: "reached", machine: "c", by: ["m1", "m2"] };
  yield { kind: "fence", ...boot("c"), device: "ipmi" };
  yield { kind: "fence-ended", machine: "c", message: "the device does not answer" };
  yield { ...release(by, { kind: "lease-bound", since: "renewal", waitedMs: 6_100 }), kind: "lose" };
  yield { kind: "remove-machine", machine: "c" };
  yield { kind: "forget-machine", machine: "c" };
  yield { kind: "caught", machine: "c", bootId: "1", unit: by };
  yield release(unit, { kind: "fence-device", device: "ipmi" });
  yield { kind: "data-waiting", unit, reason: "it waits for machine a" };
  yield { kind: "accept-data-loss", unit };
  yield { kind: "forget-dataset", unit };
  yield { kind: "destroy", names: [unit], wereGlobal: [] };

  for (const each of [problem, null]) {
    yield { kind: "volume-step", volume, unit: attach, machine: "a", what: "attached", problem: each };
  }

  yield { kind: "release-volume", volume, owner: "other", operator: "kim" };
  yield release(attach, { kind: "new-boot", now: "3" });

  for (const each of [problem, null]) {
    yield { kind: "volume-detaching", volume, owner: "a", by: "b", limitS: 10 };
    yield {
      kind: "volume-detached",
      volume,
      owner: "a",
      by: "b",
      problem: each && { ...each, message: "busy" },
    };
  }

  const whole = { name: "a", state: "whole", left: null };
  for (const others of [
    [],
    [{ ...whole, name: "x" }],
    [{ name: "x", state: "away", left: null }],
    [{ name: "b", state: "rebuilding", left: { amount: 3, unit: "entries" } }],
    [{ ...whole, name: "b" }],
    [{ name: "b", state: "rebuilding", left: null }],
  ]) {
    yield { kind: "copies", unit: by, volume, copies: [whole, ...others], problem: null };
  }

  yield { kind: "copies", unit: by, volume, copies: [], problem };
  for (const [mark, machines] of [
    [".mark", { a: "same", b: "same" }],
    [".mark", { a: "same", b: "other" }],
    [".mark", { a: "other", b: "missing" }],
    [null, { a: "apart" }],
  ]) {
    yield {
      kind: "storage",
      what: "/shared",
      mounts: mark ? ["srv.mount"] : [],
      record: { mark, inode: "1", machines },
    };
  }

  const seat = (disk, isJoining) => ({
    kind: "replica-seat",
    template,
    unit: second,
    seat: { machine: "b", disk, isJoining },
  });

  yield seat("1", true);
  yield seat("2", true);

  for (const request of [
    { target: first, seed: { from: "staged", data: "d", secret: "SECRET" } },
    { target: second, acceptsLoss: true },
    {},
  ]) {
    const epoch = () => state.replicaSets.get(template)?.epoch;
    const logs = [{ unit: second, epoch: epoch(), position: 1 }];

    yield {
      kind: "replica-elect",
      template,
      after: epoch(),
      promised: 0,
      request: { reason: "it is due", ...request },
    };

    yield { kind: "replica-choose", template, epoch: epoch(), unit: request.target ?? second, logs };
    yield { kind: "replica-promoted", template, epoch: epoch() };
  }

  yield seat("2", false);
  for (const method of ["rewind", "clone", "replace"]) {
    yield { kind: "replica-rebuilding", template, unit: first, method };
  }

  if (state.replicaSets.has(template)) yield { kind: "forget-dataset", unit: template };

  yield { kind: "drain", ...boot("b") };
  yield { kind: "suspect", machine: "b", reason: "connection refused" };
  yield { kind: "confirm-dead", machine: "b", held: [held(second)], operator: "kim", earlyMs: 1_200 };

  if (state.format >= 13) {
    yield { kind: "enrol", machine: enrolment("spare") };
    yield { kind: "machine-up", machine: "spare", bootId: "1" };
    yield place(second, "spare");
    yield { kind: "outage-ended", unit: second, machine: "spare" };
  }

  yield { kind: "remove-machine", machine: "b" };
  yield { kind: "forget-machine", machine: "b" };

  if (state.format >= 12) {
    for (const [epoch, phase] of ["mirrored", "alone"].entries()) {
      const volume = { ...mirrored, unit: "ledger.service", phase, epoch: epoch + 1 };
      yield { kind: "sync-volume", name: volume.unit, expected: { epoch, home: null }, volume };
    }
  }

  if (state.format >= 18) {
    yield { kind: "also-stopped", unit: "vpn.service", machine: "a", reason: "it ran only for app.service" };
  }
}
