import { leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { restart } from "../accidents.ts";
import { isLeading } from "../stage.ts";
import { replicaSet } from "../themes/replica-sets.ts";
import { settledSet } from "./replica-sets.ts";
import { scripted, type Tools } from "./script.ts";

const longLease = { lease: () => leaseParameters({ ttlMs: 20_000 }) };

/** Restarts the only member, which then cannot connect to these machines until the cuts heal. */
async function electWithout(tools: Tools, late: Tools["machines"]) {
  const { members, machines, world, expect, leader } = tools;
  const [member, { epoch }] = [members[0]!, leader()];
  for (const { id } of late) world.cuts.cut(member.id, id);
  restart(member, 0, tools);
  await expect("stuck: no leader", () => isLeading(member) && leader().epoch > epoch);
  await expect("stuck: a machine is not ready", () =>
    machines.every((machine) => late.includes(machine) || leader().controllers.get(machine.id)?.units),
  );

  return member.running!.leadership!.leading()!;
}

const instances = replicaSet("lease").units(3);

const service = (name: string, more: string) => ({
  name: `${name}.service`,
  text: `[Service]\nExecStart=/bin/${name}\n${more}\n`,
});

const backend = service("backend", "[X-Fleet]\nConflicts=frontend.service");
const frontend = service("frontend", "[X-Flotilla]\nAfter=backend.service");
const agent = (version: number) => service("agent", `Environment=VERSION=${version}\n[X-Fleet]\nGlobal=yes`);

/** A new leader reaches some machines seconds later than the others. */
export const newLeaderScripts = {
  "unobserved-replicas": scripted(
    instances,
    async (tools, seed) => {
      const { primary, first, second } = await settledSet(tools);
      const { leader } = await electWithout(tools, [[primary], [first, second], [first]][seed % 3]!);
      const names = instances.map(({ name }) => name).filter((name) => leader.view.homeOf(name));

      const started = (name: string) =>
        leader.controllers.get(leader.view.homeOf(name)!)?.units?.of(name).started;

      const before = names.map(started).join();

      // A request would wait for the machines, but a leader can also inherit a restart.
      await leader.propose({ kind: "set-desired", names, desired: "launched", again: names });
      await tools.wait(3_000);

      if (names.map(started).join() !== before || instances.flatMap(tools.hostsOf).length < 3) {
        tools.world.judge.object("unobserved: an instance restarts before the others are known");
      }

      tools.world.cuts.heal();
      await tools.expect("stuck: the restart does not complete", () =>
        names.every((name) => started(name) === leader.view.state.placements.get(name)?.generation),
      );
      await settledSet(tools);
    },
    longLease,
  ),

  /** The late machine answers in the end, or stays away. */
  "unobserved-stop": scripted(
    [backend, frontend],
    async (tools, seed) => {
      const { requests } = await electWithout(tools, [await tools.serving(frontend)]);
      await requests.desire([backend.name, frontend.name], "loaded", "stop");
      await tools.wait(3_000);
      if (!tools.hostOf(backend)) tools.world.judge.object("unobserved: a unit stops before its follower");
      if (seed % 2) tools.world.cuts.heal();
      await tools.expect("stuck: the unit does not stop", () => !tools.hostOf(backend));
    },
    longLease,
  ),

  "unobserved-start": scripted(
    [backend],
    async (tools) => {
      const { leader, requests } = await electWithout(tools, [await tools.serving(backend)]);
      const generation = () => leader.view.state.placements.get(backend.name)?.generation;
      const before = generation();
      void tools.wait(3_000).then(tools.world.cuts.heal);
      await requests.desire([backend.name], "launched", "start");
      if (generation() !== before) tools.world.judge.object("unobserved: a running unit is started again");
    },
    longLease,
  ),

  /** The leader changes during the first step, and the machine of the last step is late. */
  "unobserved-rollout": scripted(
    [agent(1)],
    async (tools) => {
      const { expect, hostsOf, leader, machines, operators, world } = tools;
      const rollout = () => leader().view.state.rollouts.get("agent.service");
      await expect("stuck: fewer than three copies run", () => hostsOf(agent(1)).length === 3);

      await tools.wait(5_000);
      void operators.roll([agent(2)], Infinity);

      const { steps } = await expect("stuck: no rollout", rollout);
      await electWithout(
        tools,
        machines.filter(({ id }) => id === steps.at(-1)?.machine),
      );

      await tools.wait(3_000);
      if (hostsOf(agent(1)).length < 3) {
        world.judge.object("unobserved: a rollout stops a copy before the others are known");
      }

      world.cuts.heal();
      await expect("stuck: the rollout does not complete", () => rollout()?.phase === "completed");
    },
    longLease,
  ),
};
