import { createCuts } from "../cuts.ts";
import { createSimulatedNetwork } from "../network.ts";
import { createCopies } from "./copies.ts";
import { createJudge } from "./judge.ts";
import { createMirrors } from "./mirrors.ts";
import { createReach } from "./reach.ts";
import { createReplication } from "./replication.ts";
import { createSharing } from "./sharing.ts";
import { createStorage } from "./storage.ts";
import type { World } from "./world.ts";

type Settings = Pick<
  World,
  "clock" | "random" | "mutant" | "trace" | "isScripted" | "hasDevices" | "isRestoring" | "isAtBounds"
>;

/** A world without members, machines or faults. `sharedPath` is where machines have the NAS. */
export function createWorld(settings: Settings, sharedPath?: string): World {
  const { clock, random, trace } = settings;
  let isCalm = false;
  const cuts = createCuts(clock);

  const around = {
    ...{ ...settings, cuts, isCalm: () => isCalm },
    hooks: {
      busy: () => {},
      registered: () => {},
      wrote: () => {},
      began: () => {},
      called: () => undefined,
    },
    ...{ sick: new Set<string>(), off: new Set<string>(), full: new Set<string>() },
    calm: () => {
      isCalm = true;
    },
    network: createSimulatedNetwork(clock, random, cuts),
    net: createReach(random, cuts),
    judge: createJudge(clock.now, trace),
  };

  return {
    ...around,
    storage: createStorage(around),
    sharing: createSharing(around, sharedPath),
    copies: createCopies(around),
    mirrors: createMirrors(around),
    replication: createReplication(around),
  };
}
