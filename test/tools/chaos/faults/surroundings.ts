import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { keepBusy } from "../../rig/keep-busy.ts";
import type { Machine } from "../../rig/rig.ts";
import type { Fault } from "../fault.ts";
import { LOOPS, NAS_HIDDEN, REDIS } from "../site.ts";

/**
 * What all machines share lacks redis's data on this one, as where a NAS is not mounted; the rest of it is the judge's. The
 * second view of it is private: else it would be covered, and uncovered, with the first.
 */
const HIDE = `
mkdir -p /run/nas && mount --bind --make-private /srv/nas /run/nas
mount -t tmpfs none /srv/nas && touch ${NAS_HIDDEN}
for each in chaos backups; do mkdir /srv/nas/$each && mount --bind /run/nas/$each /srv/nas/$each; done
umount -l /run/nas`;

const load = (machine: Machine) => keepBusy(machine, LOOPS, 30);

export const surroundingFaults: readonly Fault[] = [
  {
    name: "nas-missing",
    victims: ["free"],
    isTimed: false,
    // Redis has to leave its machine, or is sent to this one by somebody who does not know.
    strike: async ({ site, victim, choice }) => {
      const home = await site.home(REDIS);
      await victim.exec("sh", "-ec", HIDE);

      if (choice.isTrue(0.5)) {
        await site.ctl(["move", REDIS, victim.machineId, "--timeout=10"], victim);
        return;
      }

      home.partition();
      await sleep(systemClock, choice.between(5_000, 8_000));
    },
  },
  {
    name: "busy-cut",
    victims: ["redis", "local", "leader"],
    isTimed: false,
    // Two busy loops on one machine while this one or another is cut off.
    strike: async ({ victim, others, choice }) => {
      const busy = choice.among([victim, ...others]);
      await load(busy);
      victim.partition();
      await sleep(systemClock, choice.between(1_000, 9_000));
    },
  },
  {
    name: "busy-transfer",
    victims: ["leader"],
    isTimed: false,
    // Two busy loops on each machine while another member begins to lead.
    strike: async ({ site, victim, others, choice }) => {
      await Promise.all([victim, ...others].map(load));
      await sleep(systemClock, choice.between(500, 2_000));
      await site.expect("member", "transfer", choice.among(others).name);
      await sleep(systemClock, choice.between(2_000, 6_000));
    },
  },
];
