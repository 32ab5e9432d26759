import { sleep, systemClock } from "../../../../src/util/clock.ts";
import type { Fault } from "../fault.ts";
import { LOCAL_PORT } from "../local.ts";
import { HOLD, REDIS } from "../site.ts";

const seen = () => sleep(systemClock, 1_500);

/** What Flotilla prevents, done on purpose: each must make its round fail, or the judge is blind. Never chosen at random. */
export const plantedFaults: readonly Fault[] = [
  {
    name: "planted-second-writer",
    victims: ["free"],
    isTimed: false,
    strike: async ({ victim }) => {
      const writer = ["/bin/bash", "/srv/nas/chaos/writer.sh", "redis", "sleep", "2"];
      await victim.exec("systemd-run", "--quiet", "--collect", "--unit=chaos-second", ...writer);
      await seen();
    },
  },
  {
    name: "planted-lost-ack",
    victims: ["redis"],
    isTimed: false,
    strike: async ({ site }) => {
      const home = await site.home(REDIS);
      await home.exec("redis-cli", "LPOP", "acks");
    },
  },
  {
    name: "planted-stale-start",
    victims: ["local"],
    isTimed: false,
    strike: async ({ victim }) => {
      await victim.exec("redis-cli", "-p", String(LOCAL_PORT), "SET", "newest", "1");
      await seen();
    },
  },
  {
    name: "planted-second-mount",
    victims: ["free"],
    isTimed: false,
    // What the first one has written lies on the disk, and the second, which does not know of it, writes over it.
    strike: async ({ site, victim }) => {
      const home = await site.home(HOLD);
      await victim.exec("sh", "-c", "mkdir -p /mnt/second && mount /dev/chaos-disk /mnt/second");

      const onDisk = "sync -f /mnt/hold && fsfreeze -f /mnt/hold && fsfreeze -u /mnt/hold";
      await home.exec("sh", "-c", `cd /mnt/hold && mkdir $(seq -f first%.0f 200) && ${onDisk}`);
      await victim.exec("sh", "-c", "cd /mnt/second && touch $(seq -f second%.0f 200)");
      await victim.exec("umount", "/mnt/second");
    },
  },
];
