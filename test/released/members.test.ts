import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { MachineView } from "../../src/api/contract/machine.ts";
import type { UnitView } from "../../src/api/contract/unit.ts";
import { staleRoutes } from "../../src/api/routes/local.ts";
import type { Call } from "../../src/api/server/route.ts";
import { numbered, viewEvent } from "../../src/api/views/event.ts";
import { createReplica, type Replica } from "../../src/core/cluster/apply.ts";
import { formats } from "../../src/core/format.ts";
import type { Leader } from "../../src/core/leader/leader.ts";
import type { Consensus } from "../../src/core/raft/consensus.ts";
import { openDisk } from "../../src/core/raft/disk.ts";
import { readIdentity } from "../../src/core/raft/identity.ts";
import { openMember } from "../../src/core/raft/member.ts";
import { isProtected } from "../../src/features/datasets/decisions/data-loss.ts";
import { ownLimitMs } from "../../src/features/datasets/decisions/loss-limit.ts";
import { isDerived } from "../../src/features/datasets/options/data.ts";
import { systemClock } from "../../src/util/clock.ts";
import { silentLog } from "../../src/util/log.ts";
import { routes } from "../api/leader-routes.ts";
import { workWhenElected } from "../core/leader/elected.ts";
import { until } from "../core/raft/loopback.ts";
import { createLife } from "../tools/sim/clock.ts";
import { createSimulatedNetwork } from "../tools/sim/network.ts";
import { lacking } from "./lacking.ts";
import { clusters, type Release, releases, releasesWith, scripted, withSyncVolume } from "./release.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-released-"));
process.once("exit", () => rmSync(directory, { recursive: true }));

/** Each is found at 198.18.81.x: so nothing may leave this process. */
const network = createSimulatedNetwork(systemClock, Math.random);
const opened: Consensus[] = [];
const leaders: Leader[] = [];

test.after(async () => {
  // After a failure, a leader's timers would keep the process alive.
  for (const leader of leaders) leader.end();
  for (const consensus of opened) await consensus.close();
});

interface Member {
  readonly replica: Replica;
  readonly consensus: Consensus;
}

/** Today's member on a copy of a release's data directory. */
async function open(release: Release, name: string, copy: string): Promise<Member> {
  const path = join(directory, release.commit, copy, name);
  const disk = openDisk(path);
  execFileSync("tar", ["-xzf", release.path(`member-${name}.tar.gz`), "-C", path, "--strip-components=1"]);

  const { id = "", cluster } = (await readIdentity(disk)) ?? {};
  assert.is(cluster, release.cluster);

  const replica = createReplica(systemClock);
  const consensus = await openMember({
    ...{ id, disk, stateMachine: replica, transport: network.attach(id, createLife(systemClock)) },
    ...{ clock: systemClock, random: Math.random, log: silentLog },
    onFatal: (error) => {
      throw error;
    },
    onRemoved: () => {},
  });

  opened.push(consensus);
  return { replica, consensus };
}

/** Units and machines as this member shows them by itself. */
async function shown({ consensus, replica }: Member) {
  const metrics = { text: async () => "", contentType: "" };
  const listings = staleRoutes({
    ...{ consensus, replica, cluster: "c", clock: systemClock, leading: () => undefined, metrics },
  });

  const [units, machines] = (await Promise.all(
    listings.map((route) => route.handle({ query: { text: true } } as Call<never>)),
  )) as [{ units: UnitView[] }, { machines: MachineView[] }];

  return {
    "unit-files": units.units
      .filter(({ name }) => !isDerived(name))
      .map((unit) => ({
        ...{ unit: unit.name, hash: unit.hash, dstate: unit.desired, desc: unit.description },
        ...{ machine: unit.machine?.id ?? null, ip: unit.machine?.address ?? null },
        machineName: unit.machine?.name ?? null,
        ...{ global: unit.isGlobal, exclusive: unit.isExclusive },
      })),
    machines: machines.machines.map((machine) => ({
      ...{ machine: machine.id, ip: machine.address, port: machine.port, user: machine.user },
      ...{ metadata: machine.metadata, boot: machine.bootId, fingerprint: machine.fingerprint },
      ...{ exclusive: machine.isExclusiveCapable, fence: machine.fence, units: machine.units },
      name: machine.name,
      witness: machine.isWitness,
      ...{ capacity: machine.capacity, reserved: machine.reserved },
    })),
  };
}

/** What is the leader's alone: it is not in the log. */
const seenByLeader = ["state", "reasons", "pending", "status", "reason", "member", "role", "drain"];

const without = (names: readonly string[], row: object) =>
  Object.fromEntries(Object.entries(row).filter(([name]) => !names.includes(name)));

const withoutSeen = (rows: readonly object[]) => rows.map((row) => without(seenByLeader, row));

/** These logs continue after the snapshot, with suspected machines, handovers, backups and a resolved incident. */
const changedLater = {
  ece27a8: /^\/(machines\/\d\/(status|suspected|granted)|backups\/5\/1\/isLate)/,
  "91beda8": /^\/(machines\/\d\/granted|backups\/\d\/1\/(at|isLate)):/,
  ed57340: /^\/(machines\/\d\/granted|backups\/\d\/1\/at):/,
  "1bcc66e": /^\/(machines\/\d\/granted|backups\/\d\/1\/(at|previousAt)):/,
  b14e1eca: /^\/(machines\/\d\/granted|backups\/\d\/1\/(at|previousAt)):/,
  "1eddae50": /^\/(machines\/\d\/granted|backups\/\d\/1\/(at|previousAt)|incidents\/0):/,
  "0bf53f7a":
    /^\/(machines\/\d\/granted|backups\/\d\/1\/(at|previousAt|ownAt)|leaderClock\/readAt|replicaSets\/.*\/reached\/position):/,
};

async function expectWhole({ commit, listed, text, state }: Release, member: Member): Promise<void> {
  const { replica } = member;
  const now = await shown(member);
  assert.equal(lacking(withoutSeen(listed("unit-files")), now["unit-files"]), []);
  assert.equal(lacking(withoutSeen(listed("machines")), now.machines), []);

  const events = numbered(replica.state.events).map(({ event }) =>
    viewEvent(replica.state, event, undefined),
  );

  // 0.10.0 named the rest of an endless delay. The stored event is the same, and only its sentence is corrected.
  const recorded = text("events.json");
  const corrected =
    commit === "1bcc66e" ? recorded.replaceAll(", 0.0 s before the failover delay ended", "") : recorded;

  const before = corrected.trim().split("\n");

  // This release worded some events differently.
  const ignored = commit === "1601904" ? ["id", "message", "text"] : ["id"];
  assert.equal(
    lacking(
      before.map((line) => without(ignored, JSON.parse(line))),
      events,
    ),
    [],
  );

  // Everything else: texts, drop-ins, files, secrets, tokens, stays, homes, the lease, what is drained.
  const saved = state();

  // A replayed event has fields instead of a sentence. Its wording was compared above.
  saved.events = saved.events.map((event) => without(["message"], event));

  // After the snapshot these members handed over leadership as they stopped, which granted a longer lease.
  if (commit === "1601904") for (const machine of saved.machines) machine.granted = { termMs: 10_000 };
  assert.equal(
    lacking(saved, JSON.parse(replica.snapshot())).filter((one) => !changedLater[commit]?.test(one)),
    [],
  );
}

/** Compares the listings that only a leader gives. It reaches no machine, so datasets have only the directories on record. */
async function expectLeaderListings({ text }: Release, leader: Leader): Promise<void> {
  const get = (path: string) =>
    routes
      .find((route) => route.method === "GET" && route.path === path)!
      .handle({ leading: { leader }, query: {} });

  const { tokens } = await get("/v1/tokens");
  assert.equal(
    lacking(
      JSON.parse(text("token-list.json")),
      tokens.sort((a, b) => a.name.localeCompare(b.name)),
    ),
    [],
  );
  assert.equal(lacking(JSON.parse(text("rollout-status.json")), (await get("/v1/rollouts")).rollouts), []);

  const describe = ({ name, state, waiting, maxDataLossMs, role, machine, path }) =>
    [name, state, waiting, maxDataLossMs, role, machine.name, path].join(" ");

  // The releases listed the limit that an interval implied, and none for data without copies.
  const isImplied = (name: string) =>
    isProtected(leader.view, name) && ownLimitMs(leader.view.catalog, name) === undefined;

  const { datasets } = await get("/v1/datasets");
  assert.equal(
    datasets
      .flatMap((dataset) => dataset.directories.map((each) => describe({ ...dataset, ...each })))
      .sort(),
    JSON.parse(text("data-list.json"))
      .filter(({ role }) => role !== "snapshots" && role !== "set-aside")
      .map((each) => (each.path?.endsWith(".copies") ? { ...each, path: "" } : each))
      .map((each) => (isImplied(each.name) ? { ...each, maxDataLossMs: 0 } : each))
      .map(describe)
      .sort(),
  );
}

for (const release of clusters) {
  for (const name of release === withSyncVolume ? ["m3"] : ["m1", "m2", "m3"]) {
    test(`${release.commit}: the data directory of ${name} opens whole`, async () => {
      const member = await open(release, name, "alone");
      await until("everything agreed on is applied", () => {
        const { commit, applied } = member.consensus.status();
        return applied >= release.index && applied === commit;
      });

      await expectWhole(release, member).finally(() => member.consensus.close());
    });
  }
}

for (const release of scripted) {
  test(`${release.commit}: the log gives the state that the release derived from it`, async () => {
    const { consensus, replica } = await open(release, "m1", "alone");
    await until("the log is applied", () => consensus.status().applied >= release.index);

    const now = JSON.parse(replica.snapshot());
    assert.equal(lacking(release.state(), now), []);
    assert.equal(now.downSince, release.state().downSince);
    await consensus.close();
  });
}

for (const release of releases) {
  test(`${release.commit}: the three members elect a leader, raise the format and go on`, async () => {
    let leader: Leader | undefined;

    const start = async (name: string): Promise<Member> => {
      const member = await open(release, name, "together");
      workWhenElected(member.consensus, member.replica, (each) => {
        if (each) leaders.push(each);
        leader = each ?? leader;
      });

      return member;
    };

    // Some clusters kept running while their members were copied in turn, so only the last one has every committed entry.
    const [middle, last] = ["b14e1eca", "1eddae50"].includes(release.commit) ? ["m3", "m2"] : ["m2", "m3"];
    const members = [await start("m1"), await start(last)];
    await until("a leader", () => leader !== undefined);
    members.push(await start(middle));

    await until("the newest format", () =>
      members.every(({ replica }) => replica.state.format === formats.max),
    );

    if (releasesWith("data-list.json").includes(release)) await expectLeaderListings(release, leader!);
    const lease = { ...members[0]!.replica.state.lease, ttlMs: 4_000 };
    const { ok } = await leader!.propose({ kind: "set-lease", lease });
    assert.ok(ok);

    await until("all have it", () => members.every(({ replica }) => replica.state.lease.ttlMs === 4_000));

    // The leader keeps the scripts of a replica set's backup unit current, which restarts no other unit.
    const isRenewed = ({ name }) => name === "flotilla-backup@pg.service";

    const keptOf = (units) =>
      units.map((unit) => (isRenewed(unit) ? { name: unit.name, files: unit.files } : unit));

    for (const { replica } of members) {
      assert.equal(lacking(keptOf(release.state().units), JSON.parse(replica.snapshot()).units), []);
    }

    leader?.end();
    for (const { consensus } of members) await consensus.close();
  });
}

test.run();
