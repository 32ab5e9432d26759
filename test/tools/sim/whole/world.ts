import type { VirtualClock } from "../clock.ts";
import type { Cuts } from "../cuts.ts";
import type { Boot } from "../machine/machine.ts";
import type { SimulatedNetwork } from "../network.ts";
import type { Copies } from "./copies.ts";
import type { Judge } from "./judge.ts";
import type { Mirrors } from "./mirrors.ts";
import type { Reach } from "./reach.ts";
import type { Replication } from "./replication.ts";
import type { Sharing } from "./sharing.ts";
import type { Storage } from "./storage.ts";

/** Everything that one seed decides. */
export interface World {
  readonly clock: VirtualClock;
  readonly random: () => number;
  readonly cuts: Cuts;
  /** Between members. */
  readonly network: SimulatedNetwork;
  /** Between members and machines. */
  readonly net: Reach;
  /** Where volumes are attached. */
  readonly storage: Storage;
  /** What mounts bind. */
  readonly sharing: Sharing;
  /** Of a service's data. */
  readonly copies: Copies;
  readonly replication: Replication;
  readonly mirrors: Mirrors;
  readonly judge: Judge;
  /** A bug that is planted in the simulated machine. */
  readonly mutant: string | undefined;
  /**
   * Everything that is assumed to happen is as bad as it may be: clocks at their bounds, guards that wake late, slow
   * reboots. Whatever waits too short shows here.
   */
  readonly isAtBounds: boolean;
  /** A snapshot is restored into a new cluster, which sooner or later takes every machine of the living one. */
  readonly isRestoring: boolean;
  /** Whether the machines can be switched off by a device, which works as such devices do. */
  readonly hasDevices: boolean;
  /** Only the script causes faults: no start fails by chance, and no wall clock is stepped. */
  readonly isScripted: boolean;
  /** Units that run and do not do their work: `UNIT` everywhere, `UNIT MACHINE` there. */
  readonly sick: Set<string>;
  /** Machines whose disk has no room for a snapshot or a restore. */
  readonly full: Set<string>;
  /** Machines without power. */
  readonly off: Set<string>;
  /** Whether all faults are over. */
  isCalm(): boolean;
  calm(): void;
  /** What may go wrong at the worst moments. */
  readonly hooks: {
    /** A leader has just asked for a confirmation, or has proposed something. */
    busy(member: string): void;
    /** A leader's connection has just been registered on a machine. */
    registered(machine: string, member: string): void;
    /** Files of a machine were just written, or removed. */
    wrote(boot: Boot, paths: readonly string[]): void;
    /** The service whose data are followed is up on a machine, and no leader has heard of it yet. */
    began(machine: string): void;
    /** A leader calls a machine. The result makes the call fail before or after its effect. */
    called(machine: string, call: string): "before" | "after" | undefined;
  };
  readonly trace: (text: string) => void;
}
