import { isUnderWay } from "../../../../../src/features/rollouts/state/rollouts.ts";
import { powerCut, restart } from "../accidents.ts";
import { pauseMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import { broken, crashesLate, type UnitText } from "../units.ts";
import { replica, scripted, type Tools } from "./script.ts";

const rolloutsPerSeed = 4;

const agent = (version: string): UnitText => ({
  name: "agent.service",
  text: `[Unit]\nDescription=${version}\n[Service]\nExecStart=/bin/agent\nRestart=always\n[X-Fleet]\nGlobal=yes\n`,
});

const releases = {
  replicas: (version: string) => [1, 2, 3].map((n) => replica(n, version)),
  global: (version: string) => [agent(version)],
};

/**
 * Good and bad releases, each with one disturbance. A rollout must end with three copies of the version that it reports, and may
 * stop only one copy at a time.
 */
export const rollouts = scripted(
  [...releases.replicas("1"), ...releases.global("1")],
  async (tools, seed) => {
    const { world, operators, wait, expect, members, settled } = tools;
    const pick = <T>(list: readonly T[]): T => list[Math.floor(world.random() * list.length)]!;
    const release = seed % 2 ? releases.replicas : releases.global;
    let current = release("1");
    const { name } = current[0]!;
    const rolloutName = name.replace("@1", "@");

    const rollout = () =>
      members.find(isLeading)?.running?.replica.state.rollouts.get(rolloutName) ?? undefined;

    for (let count = 0; count < rolloutsPerSeed; count++) {
      await expect("stuck: fewer than three copies run", () => copiesOf(tools, current) === 3);
      await wait(10_000);

      const flaw = pick(["", "", broken, crashesLate]);
      const [next, former] = [release(`${count + 2} ${flaw}`), rollout()?.id];
      const [event, { disturb, stopsCopies }] = pick(Object.entries(disturbances(tools, rolloutName)));
      world.trace(`STEP ${next[0]?.text.split("\n")[1]}: ${event}`);

      const requested = operators.roll(next, Infinity);
      let isDisturbed = false;
      void wait(world.random() * 14_000)
        .then(() => disturb(pick(tools.machines)))
        .then(() => (isDisturbed = true));

      const ended = await expect(
        "stuck: the rollout does not end",
        () => {
          if (!stopsCopies && copiesOf(tools, current) + copiesOf(tools, next) < 2) {
            world.judge.object("outage: a rollout stopped two copies together");
          }

          const last = rollout();
          return isDisturbed && last && last.id !== former && !isUnderWay(last) ? last : undefined;
        },
        180_000,
      );

      await requested;

      const isExcused =
        ended.reason === "cancelled" || (stopsCopies && ended.reason?.includes("became unreachable"));

      const isUnexplained = ended.phase === "completed" ? flaw !== "" : flaw === "" && !isExcused;
      if (isUnexplained) world.judge.object(`false_reports: the rollout ${ended.phase} (${ended.reason})`);
      if (ended.phase === "completed") current = next;

      await expect(
        `false_reports: the rollout ${ended.phase}, but another version runs`,
        () => copiesOf(tools, current) === 3,
      );
      await expect("stuck: no leader", () => members.some(isLeading));
      await settled();
    }
  },
  { members: [3] },
);

const copiesOf = ({ hostsOf }: Tools, units: readonly UnitText[]): number => units.flatMap(hostsOf).length;

function disturbances(tools: Tools, rollout: string) {
  const { world, members, operators, wait, cutOff } = tools;
  const leading = () => members.find(isLeading) ?? members[0]!;
  const span = () => world.random() * 8_000;

  const all: Record<string, { stopsCopies?: true; disturb(machine: Tools["machines"][number]): unknown }> = {
    "the leader crashes": { disturb: () => restart(leading(), span(), tools) },
    "the leader is paused": { disturb: () => pauseMember(leading(), span(), world) },
    "the operator cancels": { disturb: () => operators.cancelRollout(rollout, Infinity) },
    "a partition": { stopsCopies: true, disturb: (machine) => cutOff(machine, Math.round(span())) },
    "a power cut": { stopsCopies: true, disturb: (machine) => powerCut(machine, span(), world) },
    "a drain": {
      stopsCopies: true,
      disturb: async (machine) => {
        await operators.setDrained(machine, true, Infinity);
        await wait(span());
        await operators.setDrained(machine, false, Infinity);
      },
    },
  };

  return all;
}
