import { defaultLease } from "../../../../src/core/lease/bound.ts";
import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { waitUntil } from "../../rig/process.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Choice, Fault } from "../fault.ts";

/** Long enough that its units are elsewhere before it is back; or so short that it is back first. */
const offMs = {
  long: (choice: Choice) => choice.between(6_000, 9_000),
  short: (choice: Choice) => choice.between(0, 2_000),
};

/**
 * What stands still until its units run elsewhere, and then goes on, is not covered (a paused virtual machine). So it
 * thaws 0.8 s before it could be so.
 */
const FROZEN_PAST_LEASE_MS = defaultLease.jitterMs + defaultLease.stopBoundMs - 800;

const SHUTDOWN_MS_MAX = 90_000;

export const powerFaults: readonly Fault[] = [
  {
    name: "power-cut",
    victims: ["redis", "local", "hold", "leader", "any"],
    isTimed: true,
    strike: async ({ victim, choice, onBoot }) => {
      await victim.kill();
      await sleep(systemClock, choice.among([offMs.long, offMs.short])(choice));
      onBoot();
      await victim.boot();
    },
  },
  {
    name: "silent-cut",
    victims: ["redis", "redis", "local", "hold", "leader"],
    isTimed: true,
    strike: async ({ victim, choice, onBoot }) => {
      await victim.vanish();
      await sleep(systemClock, offMs.long(choice));
      onBoot();
      await victim.boot();
    },
  },
  {
    name: "power-off",
    victims: ["redis", "local", "hold", "leader", "any"],
    isTimed: true,
    strike: async ({ victim, choice, onBoot }) => {
      await askedTo("poweroff", victim);
      await waitUntil(SHUTDOWN_MS_MAX, `${victim.name} is off`, () => !victim.isRunning());
      await sleep(systemClock, offMs.short(choice));
      onBoot();
      await victim.boot();
    },
  },
  {
    name: "reboot",
    victims: ["redis", "local", "hold", "leader", "any"],
    isTimed: true,
    strike: async ({ victim, onBoot }) => {
      onBoot();
      await rebootInOrder(victim);
    },
  },
  {
    name: "shutdown-unannounced",
    victims: ["redis", "local", "hold", "leader", "any"],
    isTimed: true,
    // PID 1 is told, not logind: nobody waits for the units to move.
    strike: async ({ victim, choice, onBoot }) => {
      if (choice.isTrue(0.5)) await victim.powerOff();
      onBoot();
      await (victim.isRunning() ? victim.reboot() : victim.boot());
    },
  },
  {
    name: "freeze",
    victims: ["redis", "hold", "leader", "free"],
    isTimed: true,
    strike: async ({ victim, isHolder, choice }) => {
      const leaseMs = await leaseLeft(victim);
      const isPastLease = choice.isTrue(0.7);
      const longestMs = isHolder ? leaseMs + FROZEN_PAST_LEASE_MS : 9_000;
      const lastsMs = isPastLease ? choice.between(leaseMs, longestMs) : choice.between(300, leaseMs);

      victim.freeze();
      await sleep(systemClock, lastsMs);
      victim.thaw();
    },
  },
];

/** Through logind, which lets Flotilla move the units first. */
const askedTo = (verb: "poweroff" | "reboot", victim: Machine) =>
  victim.exec("systemctl", "--no-block", verb);

export async function rebootInOrder(victim: Machine): Promise<void> {
  const before = victim.bootId();
  await askedTo("reboot", victim);

  const isNew = () => ![before, undefined].includes(victim.bootId());
  await waitUntil(SHUTDOWN_MS_MAX, `${victim.name} boots again`, isNew);
  await victim.waitUp();
}

/** How long the machine's lease lasts if nobody renews it. */
async function leaseLeft(machine: Machine): Promise<number> {
  const [deadlineCs, uptimeS] = (await machine.exec("cat", "/run/flotilla/deadline", "/proc/uptime")).split(
    /\s+/,
  );
  return Number(deadlineCs) * 10 - Number(uptimeS) * 1_000;
}
