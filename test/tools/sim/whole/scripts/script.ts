import { defaultLease } from "../../../../../src/core/lease/bound.ts";
import { sleep } from "../../../../../src/util/clock.ts";
import type { Stage } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { everything } from "../themes/everything.ts";
import type { UnitText } from "../units.ts";

/** A scene with fixed steps. The seed only varies timings, so a change of the source cannot make it miss its case. */
export const scripted = (
  units: readonly UnitText[],
  play: (tools: Tools, seed: number) => Promise<void>,
  settings: Partial<Theme> = {},
): Theme => ({
  ...everything,
  members: [1],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  lease: () => defaultLease,
  units: () => units,
  script: (stage, seed) => play(toolsFor(stage), seed),
  ...settings,
});

/** An exclusive service on a disk that every machine can mount. It has no OnFailure= and no health check. */
export const database = (version = "1"): UnitText => ({
  name: "db.service",
  text: `[Unit]\nDescription=${version}\nRequiresMountsFor=/srv/disk\n[Service]\nExecStart=/bin/db\nRestart=always\n`,
});

export const replica = (n: number, version = "1"): UnitText => ({
  name: `web@${n}.service`,
  text: `[Unit]\nDescription=${version}\n[Service]\nExecStart=/bin/web\nRestart=always\n`,
});

export const misspelt = ({ name, text }: UnitText): UnitText => ({
  name,
  text: text.replace("ExecStart=", "ExecStrat="),
});

export type Tools = ReturnType<typeof toolsFor>;

function toolsFor(stage: Stage) {
  const { members, machines, world } = stage;
  const { clock, judge, cuts, trace } = world;
  const wait = (ms: number) => sleep(clock, ms);
  const leader = () => members.flatMap(({ running }) => running?.leadership?.leading() ?? [])[0]!.leader;

  /** The machines on which this version of the unit is active, as a client would find them. */
  const hostsOf = ({ name, text }: UnitText) =>
    machines.filter(({ boot }) =>
      [...(boot?.systemd.cells() ?? [])].some(
        ({ copy, active }) => copy?.name === name && active === "active" && copy.source.startsWith(text),
      ),
    );

  const hostOf = (unit: UnitText) => hostsOf(unit).at(0);

  /** Waits for a result of `look`. Without one the run ends with the violation, and the script does not continue. */
  const expect = async <T>(violation: string, look: () => T, limitMs = 60_000): Promise<NonNullable<T>> => {
    for (const endMs = clock.now() + limitMs; clock.now() <= endMs; await wait(100)) {
      const found = look();
      if (found) return found;
    }

    judge.object(violation);
    return new Promise(() => {});
  };

  const serving = (unit: UnitText, limitMs?: number) =>
    expect(`stuck: ${unit.name} does not run`, () => hostOf(unit), limitMs);

  return {
    ...stage,
    wait,
    leader,
    hostOf,
    hostsOf,
    expect,
    serving,
    /** Waits for the end of all moves and trials. */
    settled: () =>
      expect(
        "stuck: a move or a trial does not end",
        () => {
          const { state, arriving } = leader().view;
          return (
            state.moves.size + arriving.size === 0 && [...state.units.values()].every(({ trial }) => !trial)
          );
        },
        120_000,
      ),
    cutOff: ({ id }: { readonly id: string }, forMs: number): Promise<void> => {
      trace(`${id} is cut off for ${forMs} ms`);
      for (const member of members) {
        cuts.cut(id, member.id);
        cuts.cut(member.id, id);
      }

      return wait(forMs).then(cuts.heal);
    },
  };
}
