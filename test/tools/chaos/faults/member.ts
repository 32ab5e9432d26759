import { sleep, systemClock } from "../../../../src/util/clock.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Fault } from "../fault.ts";
import { FILLER, HOLD } from "../site.ts";

const signalMember = (machine: Machine, signal: string) =>
  machine.exec("systemctl", "kill", `--signal=${signal}`, "flotillad");

export const memberFaults: readonly Fault[] = [
  {
    name: "member-killed",
    victims: ["leader", "any"],
    isTimed: false,
    strike: async ({ victim, choice }) => {
      for (let times = Math.floor(choice.between(1, 4)); times > 0; times--) {
        await signalMember(victim, "KILL");
        await sleep(systemClock, choice.between(100, 2_000));
      }
    },
  },
  {
    name: "member-paused",
    victims: ["leader", "leader", "any"],
    isTimed: false,
    // Longer than an election: it wakes up deposed, with messages in every buffer.
    strike: async ({ victim, choice }) => {
      await signalMember(victim, "STOP");
      await sleep(systemClock, choice.between(500, 8_000));
      await signalMember(victim, "CONT");
    },
  },
  {
    name: "member-restarted",
    victims: ["leader", "any"],
    isTimed: false,
    strike: async ({ victim, others, choice }) => {
      const restarted = choice.isTrue(0.5) ? [victim] : [victim, ...others];
      for (const machine of restarted) await machine.exec("systemctl", "restart", "flotillad");
    },
  },
  {
    name: "full-disk",
    victims: ["leader", "leader", "any"],
    isTimed: false,
    strike: async ({ victim, choice }) => {
      await victim.exec("sh", "-c", `cat /dev/zero >${FILLER} 2>/dev/null; sync ${FILLER}`);
      await sleep(systemClock, choice.between(1_000, 7_000));
    },
  },
  {
    name: "quorum-lost",
    victims: ["redis", "leader"],
    isTimed: false,
    // While the disk has dirty pages: the fence must get them out, or the machine down.
    strike: async ({ site, victim, others, choice }) => {
      const holder = await site.home(HOLD);
      await holder.exec(
        "sh",
        "-c",
        "dd if=/dev/zero of=/mnt/hold/dirty bs=1M count=12 conv=notrunc 2>/dev/null",
      );

      const silent = choice.isTrue(0.5) ? others : [victim, choice.among(others)];
      await Promise.all(silent.map((machine) => signalMember(machine, "STOP")));
      await sleep(systemClock, choice.between(2_000, 9_000));
      await Promise.all(silent.map((machine) => signalMember(machine, "CONT")));
    },
  },
];
