import { z } from "zod";
import type { UnitRecord } from "../../core/cluster/state.ts";
import type { BindOperation, MachineLink } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { CommandResult } from "../../core/machine/ssh/exec.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ConnectedMachine, ScriptHooks } from "../../core/reconcile/hooks.ts";
import type { View } from "../../core/schedule/view.ts";
import { isBind, isNetworkMount, type Mount } from "../../core/unit/mount.ts";
import { type GivenFile, parseUnitWith, type Unit } from "../../core/unit/unit.ts";
import { describeError, FlotillaError, hasCode } from "../../util/error.ts";
import { scriptVersion, shellScript } from "../../util/shell-script.ts";
import { mountOfVolume, storageAsserts } from "./decisions.ts";
import { attachUnitName, type Driver, volumeDirectory, volumeOfUnit } from "./options.ts";
import { type CopiesAnswer, machineNamed, parseCopies, releasedOwners, type VolumeProblem } from "./state.ts";

// Volume drivers

/**
 * An image file in a directory that all machines share, and where flock works across them. A file beside it records its
 * owner: machine, boot and device. A loop device of an earlier boot is never used again, because its cache is old.
 */
export const loopDriver = shellScript("features/volumes/scripts/drivers/loop.sh");

/**
 * Amazon's block storage, through its command line. Its API refuses a second attachment. A tag maps an instance to its
 * machine id, so that `owner` can name the machine. It counts only while the volume is attached to that instance.
 */
export const ebsDriver = shellScript("features/volumes/scripts/drivers/ebs.sh");

/**
 * A replicated volume of GlusterFS. Nothing is attached, and any of its servers can report on the copies. The bricks that
 * have an entry list it for healing; the brick that lacks it lists it only if it was being written there. A brick of this
 * machine also records in its extended attributes which bricks it blames.
 */
export const glusterDriver = shellScript("features/volumes/scripts/drivers/gluster.sh");

/**
 * A DRBD resource: its primary has the volume. DRBD never makes two machines primary that see each other. While they do
 * not, only a proof counts, and what this machine knows about itself. The driver never forces anything.
 *
 * No write is lost: a machine writes alone only after the cluster has agreed that the peer's copy is old, and the peer then
 * does not get the volume. A primary that loses its peer waits for that agreement (`fence-peer` of
 * templates/drbd.service.njk), and so does `attach` while there is no peer.
 */
export const drbdDriver = shellScript("features/volumes/scripts/drivers/drbd.sh", {
  TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
});

/**
 * The drivers that come with Flotilla. Machines may have others, which `findDriver` looks for. docs/reference/drivers.md says
 * what a driver is asked and what its exit statuses mean.
 */
export const drivers: Readonly<Record<string, string>> = {
  loop: loopDriver,
  ebs: ebsDriver,
  gluster: glusterDriver,
  drbd: drbdDriver,
};

/**
 * For scripts that call a driver. It sets $program (a path, or empty) and $interpreter, and exports what a driver gets in
 * its environment. It needs $driver, $mount, and $shipped: the path of a driver that comes with Flotilla.
 */
const findDriver = shellScript("features/volumes/scripts/find-driver.sh").trimEnd();

/** A question to the driver of a mount's volume. */
export interface DriverQuestion {
  readonly mount: string;
  readonly driver: Driver;
  readonly limitS: number;
  /** For "copies": the copies that the members have agreed are not whole. */
  readonly stale?: readonly string[];
}

/** A driver's output is cut here. */
const OUTPUT_BYTES_MAX = 16_384;
/** How much longer than its own timeout the leader waits for a machine, in milliseconds. */
const GRACE_MS = 2_000;

/** Asks the driver for the copies of its volume; see docs/reference/drivers.md. Never rejects. */
async function askCopies(connection: Connection, question: DriverQuestion): Promise<CopiesAnswer> {
  try {
    const more = ["", "", "", question.stale?.join(" ") ?? ""];
    return interpretCopies(await runDriver(connection, "copies", question, more), question);
  } catch (error) {
    if (connection.life.reason) return { kind: "unable" };
    const { code } = error instanceof FlotillaError ? error : { code: "" };
    if (code === "timeout") return failed("driver-timeout", timedOut(question));
    if (code === "output-too-long")
      return failed("driver-nonsense", invalidStatus(question, "the output is too long"));
    return { kind: "unable" };
  }
}

export function interpretCopies(
  { exitCode, stdout, stderr }: CommandResult,
  question: DriverQuestion,
): CopiesAnswer {
  const { name, volume } = question.driver;
  const message = lastLine(stderr);
  switch (exitCode) {
    case 0:
      try {
        return { kind: "reported", copies: parseCopies(stdout) };
      } catch (error) {
        return failed("driver-nonsense", invalidStatus(question, describeError(error)));
      }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${message}`);
    case 4:
      return { kind: "silent" };
    case driverMissing:
      return failed("driver-missing", `driver ${name} is not installed on the machine`);
    case stillRunning:
      return failed("driver-timeout", `driver ${name} is still running the previous replica status query`);
    case undefined:
    case tookTooLong:
      return failed("driver-timeout", timedOut(question));
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not report the replicas of volume ${volume} (exit status ${exitCode}): ${message}`,
      );
  }
}

/**
 * Calls the machine's own driver, or the one of that name that comes with Flotilla. `timeout` kills it on the machine, even
 * if the connection is lost.
 */
function runDriver(
  connection: Connection,
  verb: string,
  question: DriverQuestion,
  more: readonly string[] = [],
): Promise<CommandResult> {
  const { mount, driver, limitS } = question;
  return runScript(connection, {
    shell: "bash",
    text: askScript,
    name: "flotilla-ask",
    args: [verb, driver.name, driver.volume, mount, String(limitS), drivers[driver.name] ?? "", ...more],
    limitMs: limitS * 1_000 + GRACE_MS,
    outputBytesMax: OUTPUT_BYTES_MAX,
  });
}

/** A driver prints its error message on the last line of stderr. */
const lastLine = (stderr: string): string => stderr.trim().split("\n").at(-1) ?? "";

const failed = (code: string, message: string): CopiesAnswer => ({
  kind: "failed",
  problem: { code, message },
});
const timedOut = ({ driver, limitS }: DriverQuestion): string =>
  `driver ${driver.name} timed out after ${limitS} s querying the replicas of volume ${driver.volume} and was killed`;
const invalidStatus = ({ driver }: DriverQuestion, what: string): string =>
  `driver ${driver.name} returned an invalid replica status for volume ${driver.volume}: ${what}`;

/** Exit statuses of the script itself. Those of a driver are lower. */
export const driverMissing = 121;
const stillRunning = 122;
export const tooLate = 120;
const stillMounted = 123;
/** The status of timeout(1) after it has killed the driver's process group. */
export const tookTooLong = 137;

/**
 * Asks a driver something over SSH: `VERB DRIVER VOLUME MOUNT SECONDS TEXT [OWNER BOOT UNTIL STALE SIZE]`. TEXT is the driver
 * if it comes with Flotilla, else empty. UNTIL is the time limit on the machine's clock, in centiseconds. A second question
 * of one kind is refused while the first still runs, even if nothing can kill that. A volume that is mounted on this machine
 * is not detached from it.
 */
export const askScript = shellScript("features/volumes/scripts/ask.sh", {
  VOLUME_DIRECTORY: volumeDirectory,
  FIND_DRIVER: findDriver,
  TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
  DRIVER_MISSING: driverMissing,
  STILL_RUNNING: stillRunning,
  TOO_LATE: tooLate,
  STILL_MOUNTED: stillMounted,
});

/** `owner` asks who has the volume; `detach` takes it from OWNER, whose release is proven; `create` creates it unless it exists. */
type DriverCall =
  | { readonly verb: "create"; readonly sizeBytes: number }
  | { readonly verb: "owner" }
  | { readonly verb: "detach"; readonly owner: string; readonly until: ClockDeadline };

/** A moment on a machine's own clock (CLOCK_BOOTTIME), in centiseconds. It has no meaning in another boot. */
interface ClockDeadline {
  readonly bootId: string;
  readonly atCs: number;
}

/** The deadline that is `seconds` after the last reading of a machine's clock. */
export const deadlineOf = (
  { inventory: { bootId }, reading }: Pick<MachineLink, "inventory" | "reading">,
  seconds: number,
): ClockDeadline => ({ bootId, atCs: reading.machineCs + 100 * seconds });

/** `unable`: another machine may succeed; `unknown`: the call has begun there, and may not have ended. */
export type DriverAnswer =
  | { readonly kind: "done"; readonly output: string }
  | { readonly kind: "failed"; readonly code: string; readonly message: string }
  | { readonly kind: "unable" }
  | { readonly kind: "unknown" };

/** Calls a driver for a volume that its unit has not attached; docs/reference/drivers.md has the contract. Never rejects. */
export async function callDriver(
  connection: Connection,
  question: DriverQuestion,
  call: DriverCall,
): Promise<DriverAnswer> {
  const more =
    call.verb === "detach" ? [call.owner, call.until.bootId, String(call.until.atCs)] : ["", "", ""];
  if (call.verb === "create") more.push("", String(call.sizeBytes));
  try {
    return interpretCall(await runDriver(connection, call.verb, question, more), question, call);
  } catch (error) {
    if (call.verb === "detach") return { kind: "unknown" };
    const isInvalid = hasCode(error, "output-too-long");
    return isInvalid
      ? { kind: "failed", code: "driver-failed", message: describeError(error) }
      : { kind: "unable" };
  }
}

function interpretCall(
  { exitCode, stdout, stderr }: CommandResult,
  { driver: { name, volume }, limitS }: DriverQuestion,
  { verb }: DriverCall,
): DriverAnswer {
  const message = lastLine(stderr);
  const action = verb === "owner" ? "determine the owner of" : verb;
  const failed = (code: string, message: string) => ({ kind: "failed", code, message }) as const;
  switch (exitCode) {
    case 0: {
      const word = stdout.trim();
      const isInvalid = verb === "owner" && /\s/.test(word);
      return isInvalid
        ? failed(
            "driver-failed",
            `driver ${name} returned an invalid owner for volume ${volume}: expected a single word`,
          )
        : { kind: "done", output: word };
    }
    case 2:
      return failed("volume-missing", `driver ${name} cannot find volume ${volume}: ${message}`);
    case 3:
      return failed(
        "volume-held",
        `driver ${name} cannot ${action} volume ${volume}, which is in use: ${message}`,
      );
    case stillMounted:
      return failed("volume-busy", `volume ${volume} is still mounted on the machine`);
    case driverMissing:
      return { kind: "unable" };
    // An earlier call has not ended, or a signal ended the script.
    case stillRunning:
    case undefined:
      return { kind: verb === "detach" ? "unknown" : "unable" };
    case tooLate:
      return failed("driver-timeout", `the deadline expired before the machine could run driver ${name}`);
    case tookTooLong:
      return failed(
        "driver-timeout",
        `driver ${name} timed out after ${limitS} s trying to ${action} volume ${volume}`,
      );
    default:
      return failed(
        "driver-failed",
        `driver ${name} could not ${action} volume ${volume} (exit status ${exitCode}): ${message}`,
      );
  }
}

// The unit that attaches a volume

const DRIVER_FILE = "driver.sh";

/**
 * The unit that attaches the volume of a mount. systemd starts it before the mount and stops it after, with time limits,
 * and the lease fences it like any exclusive unit. Undefined for a mount without a driver.
 */
export function attachUnitFor(mount: Unit): Unit | undefined {
  const driver = mount.volume?.driver;
  if (driver === undefined) return undefined;
  const name = attachUnitName(driver.volume);
  const shipped = drivers[driver.name];
  const files: GivenFile[] = [
    { kind: "file", name: "attach.sh", text: attachScript },
    ...(shipped === undefined ? [] : [{ kind: "file", name: DRIVER_FILE, text: shipped } as const]),
  ];
  return parseUnitWith(name, textFor(mount, driver, files), files);
}

/** Replaces the included driver that an earlier release stored. The definition is unchanged, so nothing restarts. */
function withCurrentDriver(record: UnitRecord): UnitRecord {
  const { name, text, files = [], filesVersion = 0 } = record;
  if (volumeOfUnit(name) === undefined) return record;
  const stored = files.find((file) => file.name === DRIVER_FILE);
  const current = drivers[/attach\.sh attach (\S+)/.exec(text)?.[1] ?? ""];
  if (!stored || !current || current === stored.text) return record;
  return {
    ...record,
    files: files.map((file) => (file === stored ? { ...file, text: current } : file)),
    filesVersion: filesVersion + scriptVersion(current),
  };
}

/** By default services start after all local mounts. Only without default dependencies can this one start before its mount. */
function textFor(mount: Unit, { name, volume, limitS }: Driver, files: readonly GivenFile[]): string {
  const run = (verb: string) =>
    `/bin/bash %t/flotilla-files/%n/attach.sh ${verb} ${name} ${volume} ${mount.name.replaceAll("\\", "\\\\")}`;
  const network = mount.mount && isNetworkMount(mount.mount) ? "After=network.target\n" : "";
  return `# Generated by Flotilla from Driver=${name} and Volume=${volume} in ${mount.name}. To change it, edit that unit.
[Unit]
Description=Volume ${volume} of ${mount.name}, attached by driver ${name}
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target
${network}
[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=-/etc/flotilla/drivers/${name}.env
ExecStart=${run("attach")}
ExecStop=${run("detach")}
ExecStopPost=-${run("post")}
TimeoutStartSec=${limitS}
TimeoutStopSec=${limitS}

[X-Flotilla]
File=${files.map((file) => file.name).join(" ")}
`;
}

/**
 * The script of an attach unit: `attach.sh attach|detach|post DRIVER VOLUME MOUNT`. It attaches a volume only if the
 * driver's `owner` names nobody or this machine, or if FLOTILLA_RELEASED lists the owner: the cluster has a proof for each
 * of those. After a failure a file has three lines: code, message, owner. docs/reference/drivers.md has the contract with drivers.
 */
export const attachScript = shellScript("features/volumes/scripts/attach.sh", {
  VOLUME_DIRECTORY: volumeDirectory,
  FIND_DRIVER: findDriver,
});

/**
 * What the cluster tells the unit that attaches a volume to `machine`. FLOTILLA_RELEASED: the owners from which it may take
 * the volume, by id and by address, because a driver may use either. FLOTILLA_COPY: the last known state of this machine's
 * copy of a replicated volume, if it is not whole: the copy itself cannot know what it missed. Otherwise FLOTILLA_STALE:
 * the other copies that are not whole.
 */
export function volumeEnvironment(view: View, name: string, machine: string): string[] {
  const volume = volumeOfUnit(name);
  if (volume === undefined) return [];
  const { machines, moves } = view.state;
  const isMoving = moves.has(name) || view.preparing.has(name);
  const released = releasedOwners(view.state, volume, machine, isMoving);
  const addresses = released.flatMap((owner) => machines.get(owner)?.address ?? []);
  const copies = view.state.copies.get(mountOfVolume(view, volume) ?? "")?.copies ?? [];
  const copy = copies.find(({ name }) => machineNamed(view.state, name) === machine)?.state;
  const stale = copies.filter(({ state }) => state !== "whole").map(({ name }) => name);
  return [
    `FLOTILLA_RELEASED=${[...released, ...addresses].join(" ")}`,
    ...(copy === undefined || copy === "whole" ? [] : [`FLOTILLA_COPY=${copy}`]),
    ...(copy === "whole" && stale.length > 0 ? [`FLOTILLA_STALE=${stale.join(" ")}`] : []),
  ];
}

/** Length to which a driver's message is cut, in characters. */
const MESSAGE_LENGTH_MAX = 1_000;
/** The file is validated, because the owner is passed on to other machines. */
const problemSchema = z.object({
  code: z
    .string()
    .regex(/^[a-z]+(-[a-z]+){1,4}$/)
    .max(40),
  message: z.string(),
  owner: z
    .string()
    .regex(/^[A-Za-z0-9][A-Za-z0-9_.:@/-]{0,254}$/)
    .nullable(),
});

const problemPath = (volume: string): string => `${volumeDirectory}/.${volume}.problem`;

/** The problem that a failed attach unit has left in a file; undefined: there is none. */
export async function readVolumeProblem(
  link: MachineLink,
  volume: string,
): Promise<VolumeProblem | undefined> {
  const path = problemPath(volume);
  const text = (await link.readFiles([path])).get(path);
  return text ? parseVolumeProblem(volume, text) : undefined;
}

function parseVolumeProblem(volume: string, text: string): VolumeProblem {
  const [code = "", message = "", owner = ""] = text.split("\n");
  const parsed = problemSchema.safeParse({
    code,
    message: message.slice(0, MESSAGE_LENGTH_MAX),
    owner: owner || null,
  });
  return (
    parsed.data ?? { code: "driver-nonsense", message: `cannot parse ${problemPath(volume)}`, owner: null }
  );
}

/** The parameters for calls to the driver of a volume; undefined if no mount has the volume. */
export function questionOf(view: View, volume: string): DriverQuestion | undefined {
  const mount = mountOfVolume(view, volume) ?? "";
  const driver = view.catalog.get(mount)?.volume?.driver;
  return driver && { mount, driver, limitS: driver.limitS };
}

/** Problems that mean that the volume is still in use on the machine. */
const inUse: readonly string[] = ["volume-busy", "volume-held"];

/**
 * Runs before a unit leaves its machine. If the unit could not detach its volume because it is in use, the driver tries once
 * more. If that fails, the unit must not leave, because the next machine would take the volume from its user.
 * @throws FlotillaError `volume-busy`, `volume-held`
 */
async function expectReleased(
  { context: { view }, machineId, link, observedUnits }: ConnectedMachine,
  unit: string,
): Promise<void> {
  const volume = volumeOfUnit(unit);
  const { active, gate } = observedUnits.of(unit);
  if (volume === undefined || active !== "failed" || gate !== undefined) return;
  if (view.state.placements.get(unit)?.machine !== machineId) return;
  const problem = await readVolumeProblem(link, volume);
  // A problem with another owner is from a failed attachment.
  if (!problem || !inUse.includes(problem.code) || (problem.owner ?? machineId) !== machineId) return;
  const question = questionOf(view, volume);
  // The mount was destroyed, so the driver is not known any more.
  if (!question) return;
  const until = deadlineOf(link, question.limitS);
  const answer = await link.callDriver(question, { verb: "detach", owner: machineId, until });
  if (answer.kind === "done" || (answer.kind === "failed" && !inUse.includes(answer.code))) return;
  const { code, message } = answer.kind === "failed" ? answer : problem;
  throw new FlotillaError(code, `${code}: ${message}`, { at: unit });
}

// Checks of mounts on a machine that may have to take them over

/** The prerequisites of a mount, to be checked on a machine that does not have it yet. Empty strings are not checked. */
export interface MountCheck {
  readonly unit: string;
  readonly where: string;
  /** Shared storage may be mounted already. */
  readonly isShared: boolean;
  /** A path that must exist. */
  readonly source: string;
  /** `nfs`, where mount.nfs has to be installed. */
  readonly helper: string;
  readonly server: string;
  readonly port: string;
  /** The driver that attaches the volume. */
  readonly driver: Driver | undefined;
}

/** File systems that need a mount helper, with the port of their server. */
const serverPorts: Readonly<Record<string, string>> = {
  nfs: "2049",
  nfs4: "2049",
  cifs: "445",
  smb3: "445",
  glusterfs: "24007",
};

/** Undefined: the unit is no mount. `marked`: the path that shows that a bind mount's storage is the right one. */
export function mountCheckOf(unit: Unit, marked: string | undefined): MountCheck | undefined {
  const { name, mount, volume } = unit;
  if (!mount) return undefined;
  const port = serverPorts[mount.fsType];
  const [, given] = /(?:^|,)port=(\d+)/.exec(mount.options) ?? [];
  return {
    unit: name,
    where: mount.where,
    isShared: volume?.access === "shared",
    // A driver makes the device when it attaches the volume.
    source: volume?.driver || port !== undefined ? "" : (marked ?? sourceOf(mount)),
    helper: port === undefined ? "" : mount.fsType,
    server: port === undefined ? "" : serverOf(mount.what),
    port: given ?? port ?? "",
    driver: volume?.driver,
  };
}

/** With a specifier such as %H each machine has another source. */
function sourceOf(mount: Mount): string {
  const [, key = "", value = ""] = /^(UUID|LABEL|PARTUUID|PARTLABEL)=(.+)$/.exec(mount.what) ?? [];
  const path = key === "" ? mount.what : `/dev/disk/by-${key.toLowerCase()}/${value}`;
  return !path.includes("%") && (path.startsWith("/dev/") || isBind(mount)) ? path : "";
}

/** `nas` of `nas:/data`, `[2001:db8::1]:/data` without the brackets, and of `//nas/data`. */
function serverOf(what: string): string {
  const [, bracketed, plain, windows] = /^(?:\[([^\]]+)\]:|([^/:[]+):|\/\/([^/]+)\/)/.exec(what) ?? [];
  return bracketed ?? plain ?? windows ?? "";
}

/** How long a server may take to accept a connection, in seconds. */
const SERVER_S_MAX = 2;

/**
 * `[WHERE SHARED SOURCE HELPER SERVER PORT]... -- [UNIT...]`. It prints `mount NUMBER PROBLEM` for each mount that would fail, and
 * when systemd began to start these units and had started them. Nothing is mounted or changed.
 */
export const mountCheckScript = shellScript("features/volumes/scripts/mount-check.sh", { SERVER_S_MAX });

export interface MountCheckResult {
  /** Why these mounts would fail, by unit. */
  readonly problems: ReadonlyMap<string, string>;
  /** The duration of the last start of each unit. */
  readonly startMs: ReadonlyMap<string, number>;
}

/** Parses the output of `mountCheckScript`. */
export function parseMountCheck(text: string, mounts: readonly MountCheck[]): MountCheckResult {
  const problems = new Map<string, string>();
  for (const [, number, problem = ""] of text.matchAll(/^mount (\d+) (.+)$/gm))
    problems.set(mounts[Number(number)]?.unit ?? "", problem);
  const startMs = new Map<string, number>();
  const propertyOf = (paragraph: string, key: string) =>
    new RegExp(`^${key}=(.*)$`, "m").exec(paragraph)?.[1] ?? "";
  for (const paragraph of text.split("\n\n")) {
    const [began, ended] = ["InactiveExit", "ActiveEnter"].map((what) =>
      Number(propertyOf(paragraph, `${what}TimestampMonotonic`)),
    );
    if (began && ended && ended >= began) startMs.set(propertyOf(paragraph, "Id"), (ended - began) / 1_000);
  }
  return { problems, startMs };
}

// Shared directories

export interface StorageQuestion {
  /** `mark`: first writes the mark, if possible. */
  readonly verb: "look" | "mark";
  /** The source of the bind mounts. */
  readonly what: string;
  readonly mark: string | null;
  /** Their mount points. */
  readonly wheres: readonly string[];
}

/** How much longer than its own timeout the leader waits for a machine, in milliseconds. */
const INSPECTION_GRACE_MS = 1_000;
const INSPECTION_OUTPUT_BYTES_MAX = 4_096;

/** Never rejects; undefined: the machine could not tell. */
async function inspectStorage(
  connection: Connection,
  { verb, what, mark, wheres }: StorageQuestion,
): Promise<StorageObservation | undefined> {
  try {
    const { exitCode, stdout } = await runScript(connection, {
      shell: "bash",
      text: storageScript,
      name: "flotilla-storage",
      args: [verb, what, mark ?? "", ...wheres],
      killAfterS: INSPECTION_S_MAX,
      limitMs: INSPECTION_S_MAX * 1_000 + INSPECTION_GRACE_MS,
      outputBytesMax: INSPECTION_OUTPUT_BYTES_MAX,
    });
    return exitCode === 0 ? parseStorageObservation(stdout) : undefined;
  } catch {
    return undefined; // The connection may be lost. The machine is inspected again later.
  }
}

/** What one machine has at the source of a bind mount. */
export type StorageObservation =
  | { readonly kind: "missing" }
  | {
      readonly kind: "there";
      readonly isMounted: boolean;
      /** The directory contains the requested mark. */
      readonly isMarked: boolean;
      /** The directory is on a local disk. */
      readonly isOwn: boolean;
      readonly inode: string;
      /** The last change of the directory, in nanoseconds. Only one file system shows two machines the same inode and time. */
      readonly changedAt: string;
      /** Any mark that the directory contains. */
      readonly found: string | null;
    };

/** Parses the output of `storageScript`; undefined if it is invalid. */
export function parseStorageObservation(text: string): StorageObservation | undefined {
  if (text.trim() === "missing") return { kind: "missing" };
  const [, mounted, marked, own, inode = "", changedAt = "", found = ""] =
    /^there (yes|no) (yes|no) (yes|no) (\d+) (\S+) ?(\S*)\n?$/.exec(text) ?? [];
  if (mounted === undefined) return undefined;
  return {
    kind: "there",
    isMounted: mounted === "yes",
    isMarked: marked === "yes",
    isOwn: own === "yes",
    inode,
    changedAt,
    found: isMark(found) ? found : null,
  };
}

/** The mark becomes part of a unit on every machine. */
const isMark = (name: string): boolean => name.startsWith(markPrefix) && /^[a-z0-9.-]{1,64}$/.test(name);

/** The prefix of the file that marks shared storage. */
export const markPrefix = ".flotilla-shared-";

/** An unresponsive file server would otherwise block the inspection forever. */
const INSPECTION_S_MAX = 5;

/**
 * Inspects the storage behind bind mounts: `look|mark WHAT MARK WHERE...`. It answers `missing`, or `there MOUNTED MARKED OWN
 * INODE CHANGED FOUND`: whether it is mounted at one of WHERE, whether root sees MARK in it, whether it is on a disk of this
 * machine alone, its inode and when it was changed, and any mark that it contains.
 *
 * `mark` writes the mark first: as root, or as the owner of the directory where an NFS server squashes root.
 */
export const storageScript = shellScript("features/volumes/scripts/storage-look.sh", {
  MARK_PREFIX: markPrefix,
});

/** Questions to drivers may hang for long, so each kind has a limit of its own. */
const QUESTIONS_AT_ONCE = 2;

const operations = (bind: BindOperation) => ({
  askCopies: bind(askCopies, QUESTIONS_AT_ONCE),
  inspectStorage: bind(inspectStorage, QUESTIONS_AT_ONCE),
  callDriver: bind(callDriver, QUESTIONS_AT_ONCE),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => ({
    record: withCurrentDriver(record),
    additions: storageAsserts(view, record.name),
    environment: volumeEnvironment(view, record.name, machine),
  }),
  beforeRemovalStep: expectReleased,
  failureFile: (_view, unit) => {
    const volume = volumeOfUnit(unit);
    if (volume === undefined) return undefined;
    // Without its volume, other units of the service fail as well.
    return { path: problemPath(volume), rank: -1, parse: (text) => parseVolumeProblem(volume, text) };
  },
};
