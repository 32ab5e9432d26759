import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { initPid } from "../../rig/power.ts";
import { signal } from "../../rig/process.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Blow, Fault } from "../fault.ts";

/** With the network, or without: then the lease runs out while the chain that ends it is broken. */
async function oftenCutOff({ victim, choice }: Blow): Promise<void> {
  if (choice.isTrue(0.6)) victim.partition();
  await sleep(systemClock, choice.between(0, 3_000));
}

/** The first and the second guard of every delay class. */
const guardUnits = ["flotilla-guard@a*", "flotilla-guard@b*"];

const strikeGuard = (machine: Machine, name: string, how: "KILL" | "STOP") =>
  machine.exec("systemctl", "kill", `--signal=${how}`, name);

export const guardFaults: readonly Fault[] = [
  {
    name: "guards-killed",
    victims: ["redis", "hold"],
    isTimed: true,
    strike: async (blow) => {
      const { victim, choice } = blow;
      const killed = choice.isTrue(0.5) ? guardUnits : [choice.among(guardUnits)];
      await oftenCutOff(blow);

      for (let times = Math.floor(choice.between(1, 5)); times > 0; times--) {
        for (const guard of killed) await strikeGuard(victim, guard, "KILL");
        await sleep(systemClock, choice.between(50, 1_500));
      }

      await sleep(systemClock, choice.between(0, 4_000));
    },
  },
  {
    name: "guard-stopped",
    victims: ["redis", "hold"],
    isTimed: true,
    // One of them: both at once, stopped by root, is beyond software.
    strike: async (blow) => {
      await oftenCutOff(blow);
      await strikeGuard(blow.victim, blow.choice.among(guardUnits), "STOP");
      await sleep(systemClock, blow.choice.between(1_000, 6_000));
    },
  },
  {
    name: "init-stopped",
    victims: ["redis", "hold", "leader"],
    isTimed: true,
    strike: async (blow) => {
      const init = initPid(blow.victim.directory);
      await oftenCutOff(blow);
      signal(init, "SIGSTOP");
      await sleep(systemClock, blow.choice.between(1_000, 7_000));
      signal(init, "SIGCONT");
    },
  },
  {
    name: "sshd-stopped",
    victims: ["redis", "hold", "any"],
    isTimed: true,
    // The connections' processes too: what is sent sits in their buffers until they go on.
    strike: async ({ victim, choice }) => {
      await victim.exec("pkill", "-STOP", "-x", "sshd");
      await sleep(systemClock, choice.between(500, 9_000));
    },
  },
  {
    name: "sshd-killed",
    victims: ["redis", "hold", "any"],
    isTimed: false,
    strike: async ({ victim, choice }) => {
      for (let times = Math.floor(choice.between(1, 4)); times > 0; times--) {
        await victim.exec("sh", "-c", "pkill -KILL -x sshd; systemctl restart ssh.service");
        await sleep(systemClock, choice.between(100, 2_000));
      }
    },
  },
];
