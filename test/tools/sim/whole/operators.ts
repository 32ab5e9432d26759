import "../../../member-features.ts";
import type { Leading } from "../../../../src/api/routes/leading.ts";
import type { Desired } from "../../../../src/core/cluster/state.ts";
import type { Requests } from "../../../../src/core/leader/requests/requests.ts";
import { acceptDataLoss, forgetDataset } from "../../../../src/features/datasets/requests.ts";
import { cancelReboots, rebootMachines } from "../../../../src/features/maintenance/requests.ts";
import { requestElection, switchoverRequest } from "../../../../src/features/replica-sets/requests.ts";
import { requestRollback, requestRollout } from "../../../../src/features/rollouts/requests.ts";
import { releaseVolume } from "../../../../src/features/volumes/requests.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import type { SimulatedMachine } from "../machine/machine.ts";
import { simulatedDevice } from "./fencing.ts";
import type { SimulatedMember } from "./member.ts";
import type { UnitText } from "./units.ts";
import type { World } from "./world.ts";

const patienceMs = 4_000;

type Outcome = "done" | "nothing to do" | "refused" | "unknown";

/** People who give an order again, under its key, until somebody answers it; false when it was refused, or nobody did. */
export interface Operators {
  enrol(machine: SimulatedMachine, untilMs: number): Promise<boolean>;
  setFence(machine: SimulatedMachine, untilMs: number): Promise<boolean>;
  /** Takes the machine from the cluster that the state is of. */
  adopt(machine: SimulatedMachine, untilMs: number): Promise<boolean>;
  submit(unit: UnitText, desired: Desired | undefined, untilMs: number): Promise<boolean>;
  desire(name: string, desired: Desired, untilMs: number): Promise<boolean>;
  /** Also if the unit is only loaded. */
  stop(name: string, untilMs: number): Promise<boolean>;
  rollback(name: string, untilMs: number): Promise<boolean>;
  roll(units: readonly UnitText[], untilMs: number): Promise<boolean>;
  cancelRollout(name: string, untilMs: number): Promise<boolean>;
  restart(name: string, untilMs: number): Promise<boolean>;
  setDrained(machine: SimulatedMachine, isDrained: boolean, untilMs: number): Promise<boolean>;
  destroy(name: string, untilMs: number): Promise<boolean>;
  move(name: string, to: string | undefined, untilMs: number): Promise<boolean>;
  switchover(template: string, untilMs: number): Promise<boolean>;
  remove(machine: SimulatedMachine, untilMs: number): Promise<boolean>;
  /** One after the other. */
  reboot(machines: readonly SimulatedMachine[], mayInterrupt: boolean, untilMs: number): Promise<boolean>;
  cancelReboots(untilMs: number): Promise<boolean>;
  /** Only of a machine that is off and stays so until this is over, or that the judge excuses. */
  confirmDead(machine: SimulatedMachine, untilMs: number): Promise<boolean>;
  acceptLoss(unit: string, untilMs: number): Promise<boolean>;
  forgetData(unit: string, untilMs: number): Promise<boolean>;
  /** On the word that its owner, of whom the cluster knows nothing, is dead. */
  releaseVolume(volume: string, owner: string, untilMs: number): Promise<boolean>;
  setLease(chosen: Parameters<Requests["setLease"]>[0], untilMs: number): Promise<boolean>;
  /** A duration of 0 ends it. */
  setMaintenance(durationMs: number, untilMs: number): Promise<boolean>;
}

/** `id` keeps the keys of their requests apart from those of other operators. */
export function createOperators(
  members: readonly SimulatedMember[],
  world: World,
  id = members[0]!.id,
): Operators {
  const { clock, random, trace } = world;
  let keys = 0;
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;

  const order = async (
    what: string,
    run: (leading: Leading, key: string) => Promise<unknown>,
    untilMs: number,
  ): Promise<boolean> => {
    // A restored state knows the keys of the other cluster's people.
    const key = `${id}-k${++keys}`;
    trace(`operator: ${what} (${key})`);

    while (clock.now() < untilMs) {
      const leading = pick(members.flatMap(({ running }) => running?.leadership?.leading() ?? []));
      const outcome = leading && (await inTime(run(leading, key)));
      if (outcome === "done") members[0]!.history.acknowledged(key);
      if (outcome === "nothing to do") return true;

      // Its answer may be lost on the way: then it asks again, perhaps much later.
      if (outcome === "done" && random() < 0.8) return true;

      if (outcome === "done") await sleep(clock, random() * 8_000);
      if (outcome === "refused") return false;
      await sleep(clock, 100 + random() * 400);
    }

    return false;
  };

  const inTime = (work: Promise<unknown>): Promise<Outcome> =>
    Promise.race([
      work.then(
        (result) => (result === false ? "nothing to do" : "done"),
        (error: unknown) => (error instanceof FlotillaError && isFinal(error.code) ? "refused" : "unknown"),
      ),
      sleep(clock, patienceMs).then(() => "unknown" as const),
    ]);

  const enrol = (machine: SimulatedMachine, untilMs: number) =>
    order(
      `enrol ${machine.id}`,
      ({ requests }, key) =>
        requests.enrol(
          {
            ...{ id: machine.id, address: machine.id, port: 22, user: "root", hostKey: "x", metadata: {} },
            isExclusiveCapable: true,
            clockRatePpm: machine.clockRatePpm,
          },
          key,
        ),
      untilMs,
    );

  return {
    enrol,
    setFence: ({ id }, untilMs) =>
      order(
        `fence ${id}`,
        ({ requests }, key) => requests.setFence(id, simulatedDevice(id), true, key),
        untilMs,
      ),
    adopt: ({ id }, untilMs) =>
      order(`adopt ${id}`, ({ requests }, key) => requests.adoptMachine(id, undefined, key), untilMs),
    submit: (unit, desired, untilMs) =>
      order(
        `submit ${unit.name} ${desired ?? ""}`,
        ({ requests }, key) => requests.submit([unit], { desired, replace: true }, key),
        untilMs,
      ),
    desire: (name, desired, untilMs) =>
      order(`${name} ${desired}`, ({ requests }, key) => requests.desire([name], desired, key), untilMs),
    stop: (name, untilMs) =>
      order(`stop ${name}`, ({ requests }, key) => requests.desire([name], "loaded", key, true), untilMs),
    rollback: (name, untilMs) =>
      order(`rollback ${name}`, ({ requests }, key) => requestRollback(requests, [{ name }], key), untilMs),
    roll: (units, untilMs) =>
      order(
        `roll out ${units[0]?.name}`,
        ({ requests }, key) => requestRollout(requests, { units }, key),
        untilMs,
      ),
    cancelRollout: (name, untilMs) =>
      order(`cancel ${name}`, ({ leader }, key) => leader.rollouts.cancel(name, key), untilMs),
    restart: (name, untilMs) =>
      order(`restart ${name}`, ({ requests }, key) => requests.restart([name], key), untilMs),
    setDrained: ({ id }, isDrained, untilMs) =>
      order(
        `${isDrained ? "drain" : "undrain"} ${id}`,
        ({ requests }, key) => requests.setDrained(id, isDrained, key),
        untilMs,
      ),
    destroy: (name, untilMs) =>
      order(`destroy ${name}`, ({ requests }, key) => requests.destroy([name], key), untilMs),
    move: (name, to, untilMs) =>
      order(
        `move ${name} ${to ?? ""}`,
        ({ requests }, key) => requests.move(name, to, key).then(({ units }) => units.length > 0),
        untilMs,
      ),
    switchover: (template, untilMs) =>
      order(
        `switchover ${template}`,
        ({ requests }, key) =>
          requestElection(requests, template, (now) => switchoverRequest(now, undefined, false), key),
        untilMs,
      ),
    remove: ({ id }, untilMs) =>
      order(`remove ${id}`, ({ requests }, key) => requests.removeMachine(id, key), untilMs),
    reboot: (machines, mayInterrupt, untilMs) => {
      const ids = machines.map(({ id }) => id);
      return order(
        `reboot ${ids.join(" ")}`,
        ({ requests }, key) => rebootMachines(requests, ids, mayInterrupt, key),
        untilMs,
      );
    },
    cancelReboots: (untilMs) =>
      order("reboot no more", ({ requests }, key) => cancelReboots(requests, key), untilMs),
    confirmDead: ({ id }, untilMs) => {
      let seen: string | null | undefined;
      return order(
        `confirm dead ${id}`,
        ({ requests, leader }, key) => {
          seen ??= leader.view.state.machines.get(id)?.bootId ?? null;
          return requests.confirmDead(id, seen, "somebody", key);
        },
        untilMs,
      );
    },
    acceptLoss: (unit, untilMs) =>
      order(
        `accept the loss of ${unit}`,
        ({ requests }, key) => acceptDataLoss(requests, unit, key),
        untilMs,
      ),
    forgetData: (unit, untilMs) =>
      order(`forget the data of ${unit}`, ({ requests }, key) => forgetDataset(requests, unit, key), untilMs),
    releaseVolume: (volume, owner, untilMs) =>
      order(
        `volume release ${volume}, ${owner} is dead`,
        ({ requests }, key) => releaseVolume(requests, volume, owner, "somebody", key),
        untilMs,
      ),
    setMaintenance: (ms, untilMs) =>
      order(`maintenance for ${ms} ms`, ({ requests }, key) => requests.setMaintenance(ms, key), untilMs),
    setLease: (chosen, untilMs) =>
      order(
        `lease ${JSON.stringify(chosen)}`,
        ({ requests }, key) => requests.setLease(chosen, key),
        untilMs,
      ),
  };
}

/** Errors that say for certain that it was not done. */
const isFinal = (code: string) =>
  !["leadership-lost", "not-leader", "member-closed", "proposal-refused"].includes(code);
