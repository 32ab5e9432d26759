// The reconciler installs, starts and removes units on a machine. These interfaces are the points at which a feature
// can add files or steps to that work. A feature implements them as the `hooks` of its scripts layer.

import type { UnitRecord } from "../cluster/state.ts";
import type { LeaderContext } from "../leader/context.ts";
import type { MachineController } from "../leader/machines/controller.ts";
import type {
  BindOperation,
  MachineLink,
  MachineOperations,
  SharedLimits,
  UnitState,
} from "../machine/link.ts";
import type { ScratchFile } from "../machine/script.ts";
import type { View } from "../schedule/view.ts";
import type { Unit } from "../unit/unit.ts";
import type { ObservedUnits } from "./observed-units.ts";

/** What a feature installs and runs on machines. */
export interface ScriptHooks extends ConnectionHooks, InstallationHooks, StartAndStopHooks {}

/** The feature's use of the connection to a machine. */
interface ConnectionHooks {
  /** Builds the feature's methods of MachineLink for a new connection. The feature adds their types to MachineOperations. */
  operations?(bind: BindOperation, shared: SharedLimits): Partial<MachineOperations>;
  /** Called when a machine has become ready over a new connection. */
  onReady?(machine: ConnectedMachine, controller: MachineController): void;
  /** Listeners for the state changes of units that belong to the machine and not to the cluster, by unit name. */
  readonly hostUnits?: ReadonlyMap<
    string,
    (context: LeaderContext, link: MachineLink, state: UnitState) => void
  >;
}

/** The files that are installed for a unit. */
interface InstallationHooks {
  /** Extends a unit for installation on a machine. Each feature gets the record as modified by the features before it. */
  extendUnit?(view: View, record: UnitRecord, machine: string): UnitExtension;
  /** Called before `beforePush`, for a unit that has no files on the machine yet or whose files change. */
  beforeInstallation?(machine: ConnectedMachine, unit: string): Promise<void>;
  /** Called before a unit's files are written, with its present and its new drop-in. `stop` resolves when that is a proof. */
  beforePush?(
    link: MachineLink,
    dropIns: { readonly before: string | undefined; readonly after: string },
    stop: () => Promise<void>,
  ): Promise<void>;
  /** Makes a unit file and its drop-ins acceptable to systemd-analyze, without the cluster state that `extendUnit` has. */
  prepareVerification?(unit: UnitTexts): UnitTexts;
}

/** The start of a unit on a machine, and its removal from there. */
interface StartAndStopHooks {
  /** Further units that must be installed before the start of a unit whose requirements are `required`. */
  prerequisites?(view: View, required: readonly string[]): readonly string[];
  /** The unit that this one serves, as a backup unit serves its service. This one may run while that one is launched. */
  servedUnit?(view: View, unit: string): string | undefined;
  /** What the leader itself is about to start the unit for, although no launched unit needs it. */
  neededFor?(view: View, unit: string): string | undefined;
  /** Whether the unit must not be left to systemd, although it is not exclusive. It then runs only for a launched unit. */
  isSupervised?(unit: Unit): boolean;
  /** The file in which a unit reports why it failed. It explains the failed starts of the units that require it. */
  failureFile?(view: View, unit: string): FailureFile | undefined;
  /** Units that run once more on a machine after another unit has stopped there. At most one feature provides this. */
  readonly finalRuns?: FinalRuns;
  /** Called when systemd has confirmed the stop of a unit that leaves its machine. Rejects if that stop is no proof. */
  confirmStop?(link: MachineLink, unit: string, dropIn: string | undefined): Promise<void>;
  /** Called before each step that removes a unit, in the reverse order of the features. A rejection keeps the unit there. */
  beforeRemovalStep?(machine: ConnectedMachine, unit: string): Promise<void>;
}

/** A machine for the duration of one connection. */
export interface ConnectedMachine {
  readonly context: LeaderContext;
  readonly machineId: string;
  readonly link: MachineLink;
  readonly observedUnits: ObservedUnits;
}

export interface UnitExtension {
  /** The record with another text or other files. */
  readonly record?: UnitRecord;
  /** These three go into Flotilla's drop-in: see PushedUnit. */
  readonly additions?: readonly string[];
  readonly environment?: readonly string[];
  readonly steps?: readonly string[];
}

export interface UnitTexts {
  readonly text: string;
  readonly files: readonly (ScratchFile & { readonly kind: string })[];
}

interface FinalRuns {
  /** The final run that keeps `unit` on `machine`. It is due once the unit `of` has stopped. */
  pending(
    view: View,
    unit: string,
    machine: string,
  ): { readonly of: string; readonly isDue: boolean } | undefined;
  /** The units that start again when `unit` is released from `machine`. */
  after(view: View, unit: string, machine: string): readonly string[];
  /** Whether the files of `unit` stay on `machine` for now, because the daemon-reload would delay a final run. */
  keepsFiles(view: View, unit: string, machine: string): boolean;
}

export interface FailureFile {
  readonly path: string;
  /** Files with a lower rank are read first. The default is 0. */
  readonly rank?: number;
  /** By default, the first line is the code and the second is the message. */
  parse?(text: string): { readonly code: string; readonly message: string };
}
