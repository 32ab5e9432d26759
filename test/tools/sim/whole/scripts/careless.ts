import { healthFailureOf } from "../../../../../src/features/health/state.ts";
import { keeping } from "../copies.ts";
import { crashesLate, disk, followed, reachable, type UnitText } from "../units.ts";
import { database, misspelt, replica, scripted, type Tools } from "./script.ts";

const stepsPerSeed = 8;
const keep = followed.find(({ name }) => name === keeping.unit)!;

/**
 * An operator who changes things and makes mistakes, one step at a time. The judge watches `two_writers` and `lost_acks` at every
 * instant; `stuck` and `false_reports` are checked after each step.
 */
export const careless = scripted([disk, database(), ...followed, reachable, replica(1)], async (tools) => {
  const { world, wait, settled, serving, expect, hostOf, leader } = tools;

  /** The version of each service that has to run. */
  const services = new Map([database(), keep, reachable, replica(1)].map((unit) => [unit.name, unit]));
  const pick = <T>(list: readonly T[]): T => list[Math.floor(world.random() * list.length)]!;
  const steps = Object.entries({ ...changes(tools, services), ...faults(tools) });

  for (let count = 0; count < stepsPerSeed; count++) {
    const [name, step] = pick(steps);
    const unit = pick([...services.values()]);
    await serving(unit);
    world.trace(`STEP ${name}: ${unit.name}`);
    await step(unit);
    await wait(6_000);
    await settled();

    for (const service of services.values()) {
      await serving(service);

      const isReported = () => {
        const machine = leader().view.homeOf(service.name) ?? "";
        return (
          machine === hostOf(service)?.id &&
          leader().controllers.get(machine)?.units?.of(service.name).active === "active"
        );
      };

      await expect(`false_reports: ${service.name} is not reported where it runs`, isReported, 10_000);
    }
  }
});

type Steps = Record<string, (unit: UnitText) => Promise<unknown>>;

const withVersion = ({ name, text }: UnitText, version: string): UnitText => ({
  name,
  text: `[Service]\nEnvironment="VERSION=${version}"\n${text}`,
});

function changes(tools: Tools, services: Map<string, UnitText>): Steps {
  const { operators, machines, world, wait, settled, serving, expect, hostOf, leader } = tools;

  const submit = (unit: UnitText) =>
    operators.submit(unit, unit.isStartedByOthers ? undefined : "launched", Infinity);

  const replace = async (unit: UnitText): Promise<UnitText> => {
    const next = withVersion(unit, world.clock.now().toFixed());
    await submit(next);
    await settled();
    await serving(next);

    return next;
  };

  return {
    replace: async (unit) => services.set(unit.name, await replace(unit)),
    rollback: async (unit) => {
      await replace(unit);
      await operators.rollback(unit.name, Infinity);
    },
    "destroy and resubmit": async (unit) => {
      const group = unit.name === keep.name ? followed.map((one) => (one === keep ? unit : one)) : [unit];
      for (const { name } of group.toReversed()) await operators.destroy(name, Infinity);
      await wait(world.random() * 8_000);
      for (const one of group) await submit(one);
    },
    move: async (unit) => {
      const target = machines[Math.floor(world.random() * machines.length)]!;
      if (await operators.move(unit.name, target.id, Infinity)) {
        await expect(`false_reports: ${unit.name} has not moved`, () => hostOf(unit) === target);
      }
    },
    drain: async (unit) => {
      const host = await serving(unit);
      await operators.setDrained(host, true, Infinity);
      await expect(`stuck: ${unit.name} stays on a drained machine`, () => (hostOf(unit) ?? host) !== host);
      await operators.setDrained(host, false, Infinity);
    },
    reboot: async (unit) => {
      const host = await serving(unit);
      const { boot } = host;
      if (await operators.reboot([host], false, Infinity)) {
        await expect(`stuck: ${host.id} is not rebooted`, () => host.boot && host.boot !== boot, 120_000);
      }
    },
    scale: async () => {
      const unit = replica(2 + Math.floor(world.random() * 2));
      if (services.delete(unit.name)) return operators.destroy(unit.name, Infinity);

      services.set(unit.name, unit);
      return submit(unit);
    },
    "a unit that systemd rejects": async (unit) => {
      if (await submit(misspelt(unit))) {
        world.judge.object(`false_reports: ${unit.name} was accepted with a typo`);
      }
    },
    "a version that crashes late": async (unit) => {
      const bad = withVersion(unit, crashesLate);

      // If the answer is lost, the version may be rolled back before the retried request returns.
      await Promise.all([submit(bad), serving(bad)]);
      const { state } = leader().view;
      await expect(
        `false_reports: ${unit.name} keeps crashing and counts as healthy`,
        () => hostOf(unit) || healthFailureOf(state, unit.name) || state.failures.has(unit.name),
      );

      await submit(unit);
    },
  };
}

function faults({ machines, world, wait, serving, cutOff, leader }: Tools): Steps {
  /** Without a usable snapshot, a service with local data rightly waits for its machine. */
  const cutPower = async (unit: UnitText): Promise<void> => {
    const host = await serving(unit);
    host.powerOff();
    await (unit.name === keep.name ? wait(20_000) : serving(unit));
    host.powerOn();
  };

  return {
    "power cut": cutPower,
    partition: async (unit) => cutOff(await serving(unit), Math.round(world.random() * 12_000)),
    "a machine that cannot start the service": async (unit) => {
      const host = await serving(unit);
      const unfit = machines.filter((machine) => machine !== host)[Math.floor(world.random() * 2)]!;
      unfit.cannotStart.add(unit.name);
      await cutPower(unit);
      await serving(unit);
      unfit.cannotStart.clear();
    },
    "a full standby": async () => {
      const { units, newestData } = leader().view.state;
      const isEverywhere = world.random() < 0.5;
      for (const { id } of machines) {
        if (isEverywhere || id === newestData.get(keep.name)?.copy?.machine) world.full.add(id);
      }

      await wait(40_000);

      // The restore of an outdated snapshot would succeed.
      world.full.clear();
      await cutPower(units.get(keep.name)!);
    },
  };
}
