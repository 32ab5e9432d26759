import { rmSync, writeFileSync } from "node:fs";
import { leaseTarget } from "../../../../src/core/lease/paths.ts";
import { sleep, systemClock } from "../../../../src/util/clock.ts";
import type { Blow, Fault } from "../fault.ts";
import { HOLD, REDIS } from "../site.ts";
import { rebootInOrder } from "./power.ts";

/** Does something again and again while the machine is cut off, its lease runs out and its units move. */
async function whileCutOff({ victim, choice }: Blow, act: () => Promise<unknown>): Promise<void> {
  victim.partition();
  for (const end = systemClock.now() + choice.between(3_000, 8_000); systemClock.now() < end;) {
    await act();
    await sleep(systemClock, choice.between(50, 800));
  }
}

/** The lease runs out, or the machine goes down in order, while what is on the disk does not want to let go. */
async function asksToLetGo({ victim, choice, onBoot }: Blow, giveIn: () => Promise<void>): Promise<void> {
  if (choice.isTrue(0.6)) {
    victim.partition();
    await sleep(systemClock, choice.between(4_000, 9_000));
    return giveIn();
  }

  onBoot();
  const rebooted = rebootInOrder(victim);
  await sleep(systemClock, choice.between(0, 7_000));
  await giveIn();
  await rebooted;
}

export const unitFaults: readonly Fault[] = [
  {
    name: "refuses-to-stop",
    victims: ["hold"],
    isTimed: false,
    strike: async (blow) => {
      const deaf = `${blow.site.shared}/deaf`;
      writeFileSync(deaf, "");
      await asksToLetGo(blow, async () => rmSync(deaf));
    },
  },
  {
    name: "busy-mount",
    victims: ["hold"],
    isTimed: false,
    strike: async (blow) => {
      const { victim } = blow;
      const options = ["--quiet", "--collect", "--unit=chaos-busy", "--working-directory=/mnt/hold"];
      await victim.exec("systemd-run", ...options, "sleep", "infinity");
      await asksToLetGo(blow, async () => {});
    },
  },
  {
    name: "reloaded",
    victims: ["redis", "hold"],
    isTimed: true,
    strike: async (blow) =>
      whileCutOff(blow, () =>
        blow.victim.exec("systemctl", blow.choice.among(["daemon-reload", "daemon-reexec"])),
      ),
  },
  {
    name: "by-hand",
    victims: ["redis", "hold"],
    isTimed: true,
    // Somebody on the machine wants its units back; systemctl fails, as it should.
    strike: async (blow) =>
      whileCutOff(blow, () =>
        blow.victim.exec(
          "sh",
          "-c",
          `timeout 3 systemctl start ${blow.choice.among([leaseTarget, REDIS, HOLD])}; true`,
        ),
      ),
  },
  {
    name: "moved",
    victims: ["redis"],
    isTimed: true,
    // By its operator; often the machine is lost in the middle of it, and the command with it.
    strike: async ({ site, victim, choice }) => {
      const moved = site.ctl(["move", REDIS, "--timeout=20"], victim);
      if (choice.isTrue(0.5)) {
        await sleep(systemClock, choice.between(0, 1_500));
        victim.partition();
        await sleep(systemClock, choice.between(500, 7_000));
        victim.heal();
      }

      await moved;
    },
  },
  {
    name: "fork-bomb",
    victims: ["redis", "hold", "leader"],
    isTimed: false,
    strike: async ({ victim, choice }) => {
      // Bounded by its user's processes: a rig's machines may have no cgroup that counts them.
      const bounds = ["User=ops", "LimitNPROC=40", "RuntimeMaxSec=6", "KillSignal=SIGKILL"];
      const options = [
        "--quiet",
        "--collect",
        "--unit=chaos-bomb",
        ...bounds.map((each) => `--property=${each}`),
      ];

      await victim.exec("systemd-run", ...options, "perl", "-e", "fork while 1");
      await sleep(systemClock, choice.between(2_000, 7_000));
    },
  },
];
