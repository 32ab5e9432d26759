// The cluster must understand enough of a systemd unit file to place it: what it requires, mounts and occupies.
// `parseUnit` reads that from the text and its drop-ins into a `Unit`, to which each feature adds its fields. Only the
// text is stored, so every member parses it again, and all must get the same result. flotilla.ts reads the section
// [X-Flotilla].

import { createHash } from "node:crypto";
import { FlotillaError, withoutUrlCredentials } from "../../util/error.ts";
import { hooksOf } from "../feature.ts";
import {
  type Attachment,
  checkAttachments,
  dropInMode,
  dropInsOf,
  listedName,
  sorted,
} from "./attachment.ts";
import { type Claim, portClaim } from "./claim.ts";
import {
  readInstall,
  readOrder,
  readRequirements,
  readSlice,
  readTriggers,
  readWeakRelations,
  warnOfInstall,
  warnOfSidekick,
} from "./dependency.ts";
import { type Entry, parseUnitFile, parseWithDropIns, type UnitFile } from "./file.ts";
import { type FleetOptions, readFleetOptions } from "./fleet.ts";
import {
  type FlotillaOptions,
  flotillaOptions,
  readFlotillaOptions,
  refusePlacingOfGlobal,
} from "./flotilla.ts";
import type { OptionHooks } from "./hooks.ts";
import { findMisplacedLines } from "./misplaced.ts";
import { findMisreadValues } from "./misread-values.ts";
import { type Mount, readMount, readMountsFor, readSwap } from "./mount.ts";
import { expandSpecifiers, parseUnitName, type UnitType } from "./name.ts";
import type { OptionContext } from "./option.ts";
import {
  contextOf,
  type Item,
  isSet,
  lastOf,
  listOf,
  type ParseContext,
  type Warning,
} from "./parse-context.ts";
import { type Outsider, readOutsiders, readSetup, type Setup } from "./side-effects.ts";

/** A unit file as the cluster understands it, with expanded specifiers. Features add their own fields. */
export interface Unit {
  readonly name: string;
  readonly text: string;
  /** The attached drop-ins and files. All fields below reflect the drop-ins. */
  readonly attachments: readonly Attachment[];
  /** SHA1 of the file as fleet writes it, 40 hexadecimal digits. */
  readonly hash: string;
  readonly type: UnitType;
  readonly isTemplate: boolean;
  readonly description: string;
  /** Requires=, BindsTo= and Requisite=, each name once, and its parts. */
  readonly requires: readonly string[];
  /** Wants= and Upholds=. */
  readonly wants: readonly string[];
  /** OnFailure= and OnSuccess= of `[Unit]`. */
  readonly handlers: readonly string[];
  /** Those of OnFailure= alone. */
  readonly failureHandlers: readonly string[];
  /** PartOf= and StopPropagatedFrom=. */
  readonly stopsWith: readonly string[];
  /** PropagatesStopTo=. */
  readonly stops: readonly string[];
  /** Units that features generate for it, and that go with it, for example to hold its addresses. */
  readonly parts: readonly string[];
  /** After= and Before= of `[Unit]`, which count on one machine. */
  readonly order: { readonly after: readonly string[]; readonly before: readonly string[] };
  /** Absolute, normalized paths whose mounts this unit needs, declared or implied by systemd. */
  readonly mountsFor: readonly string[];
  /** Slice=, and its line. */
  readonly slice: Item | undefined;
  /** From `[Install]`. They count if the cluster has a target of that name. */
  readonly wantedBy: readonly string[];
  readonly requiredBy: readonly string[];
  /** Units that this socket, timer, path or automount starts; of a service, the sockets in Sockets=. */
  readonly triggers: readonly string[];
  /** Units that name the same resource of a machine form a group, although neither needs the other. */
  readonly sharedResources?: readonly string[];
  /** What it occupies on its machine: its Port= options, and what features add. */
  readonly claims: readonly Claim[];
  readonly mount: Mount | undefined;
  readonly isOneshot: boolean;
  /** Type=oneshot without RemainAfterExit=: it is done when it ends. */
  readonly runsOnce: boolean;
  /** A timer with Persistent=. */
  readonly isPersistent: boolean;
  /** What= of a swap unit. */
  readonly swapOn: string | undefined;
  /** Its commands that start processes outside its cgroup. */
  readonly outsiders: readonly Outsider[];
  /** What it sets up outside its processes, as far as its commands show. */
  readonly setup: Setup | undefined;
  readonly fleet: FleetOptions;
  readonly flotilla: FlotillaOptions;
  readonly warnings: readonly Warning[];
}

/**
 * Parses a unit file under its name. `source` is the origin of the text, for messages.
 * @throws FlotillaError with `at` as `source:line`: `unit-name-invalid`, `unit-file-invalid`, `fleet-options-conflict`,
 *   `flotilla-option-unknown`, `mount-name-mismatch` and the like
 */
export function parseUnit(
  name: string,
  text: string,
  source = name,
  attachments: readonly Attachment[] = none,
): Unit {
  if (source !== name) return readUnit(name, text, source, attachments);

  if (recentHooks !== hooksOf("options")) recent.clear();
  recentHooks = hooksOf("options");

  // A submitted unit is parsed both before and after the modes of its files are known.
  const key = attachments.map((file) => `${file.kind} ${file.name} ${file.mode} ${file.isSecret}`).join("\n");
  const variants = recent.get(name) ?? new Map<string, Unit>();
  const known = variants.get(key);
  if (
    known?.text === text &&
    attachments.every((file, index) => file.text === known.attachments[index]?.text)
  ) {
    // A view recognizes the current files of a unit by the identity of their list.
    return attachments.length === 0 ? known : { ...known, attachments };
  }

  const unit = readUnit(name, text, source, attachments);
  recent.set(name, variants.set(key, unit));
  dropOldest(variants, VARIANTS_MAX);
  dropOldest(recent, RECENT_MAX);

  return unit;
}

/** Removes a destroyed unit from the cache, which would otherwise keep its text and files until thousands of others follow. */
export function forgetParsedUnit(name: string): void {
  recent.delete(name);
}

function dropOldest(cache: Map<string, unknown>, sizeMax: number): void {
  if (cache.size > sizeMax) {
    const [oldest = ""] = cache.keys();
    cache.delete(oldest);
  }
}

/**
 * Parsed units, by name and list of files. The leader parses a submitted unit to validate it, and again once it is committed; a thousand
 * units in one turn of the event loop would cost it the leadership. A member without a leader parses all units for each
 * response.
 */
const recent = new Map<string, Map<string, Unit>>();

/** The same text means something else when other features are enabled. */
let recentHooks: readonly OptionHooks[] | undefined;
const RECENT_MAX = 5_000;
const VARIANTS_MAX = 4;

function readUnit(name: string, text: string, source: string, attachments: readonly Attachment[]): Unit {
  const unitName = parseUnitName(name);
  const file = parseWithDropIns(name, text, source, attachments);
  const own = file.entries.filter(({ line }) => line <= (file.parts[1]?.lineOffset ?? line));
  const ctx: OptionContext = { file, name: unitName, warnings: [], options: flotillaOptions() };
  const hooks = hooksOf("options");

  findMisplacedLines(ctx);
  warnOfInstall(ctx);

  const mount = readMount(ctx);
  const stated = readFleetOptions(ctx);
  const added: Partial<Unit> = {};
  for (const one of hooks) Object.assign(added, one.readUnit?.(ctx, { mount, fleet: stated }));

  const fleet = added.fleet ?? stated;
  if (fleet.isGlobal) refusePlacingOfGlobal(ctx);

  const flotilla = readFlotillaOptions(ctx);
  findMisreadValues(ctx);
  for (const one of hooks) one.warn?.(ctx);

  const draft = { name, flotilla, ...added };
  const parts = hooks.flatMap((one) => one.partsOf?.(draft) ?? []);
  const requires = [...readRequirements(ctx), ...parts];
  warnOfSidekick(ctx, [...fleet.machineOf, ...requires]);

  const isOneshot = unitName.type === "service" && lastOf(ctx, "Service", "Type")?.text === "oneshot";
  return {
    name,
    text,
    attachments,
    hash: unitHash({ source, entries: own }, attachments),
    type: unitName.type,
    isTemplate: unitName.isTemplate,
    description: withoutUrlCredentials(describe(ctx)),
    requires,
    ...readWeakRelations(ctx),
    parts,
    order: readOrder(ctx),
    mountsFor: readMountsFor(ctx, mount),
    slice: readSlice(ctx),
    wantedBy: readInstall(ctx, "WantedBy"),
    requiredBy: readInstall(ctx, "RequiredBy"),
    triggers: readTriggers(ctx),
    mount,
    isOneshot,
    runsOnce: isOneshot && !isSet(ctx, "Service", "RemainAfterExit"),
    isPersistent: unitName.type === "timer" && isSet(ctx, "Timer", "Persistent"),
    swapOn: readSwap(ctx),
    outsiders: readOutsiders(ctx),
    setup: readSetup(ctx),
    fleet,
    flotilla,
    warnings: ctx.warnings,
    ...added,
    claims: [...flotilla.ports.map(portClaim), ...(added.claims ?? [])],
  } as Unit;
}

const none: readonly Attachment[] = [];

/** Whether the cluster generates this unit for another one. */
export const isPart = (name: string): boolean => hooksOf("options").some((hooks) => hooks.isPart?.(name));

/** All units that are generated for a unit: its parts, and those that it does not require. */
export const ownedBy = (unit: Unit | undefined): readonly string[] =>
  unit ? [...unit.parts, ...hooksOf("options").flatMap((hooks) => hooks.alsoOwnedBy?.(unit) ?? [])] : [];

/** A template keeps its `%i`, and any text keeps what only a machine could expand. */
function describe(ctx: ParseContext): string {
  const text = listOf(ctx, "Unit", "Description").at(-1)?.value ?? "";
  return (ctx.name.isTemplate ? undefined : expandSpecifiers(text, ctx.name)) ?? text;
}

/**
 * The file as fleet writes it back (`fleetctl cat`): options grouped by section in the order of their first
 * appearance, without comments and empty sections.
 */
export function canonicalText(file: UnitFile): string {
  const sections = new Map<string, string[]>();
  for (const entry of file.entries) {
    if (entry.kind !== "assignment") continue;

    const lines = sections.get(entry.section) ?? [];
    lines.push(`${entry.key}=${entry.raw}\n`);
    sections.set(entry.section, lines);
  }

  return [...sections].map(([section, lines]) => `[${section}]\n${lines.join("")}`).join("\n");
}

/**
 * fleet's hash of a unit's definition: the SHA1 of canonicalText(), in hexadecimal. It ignores comments, and includes
 * attached files. Of a secret it includes only the name, because the hash is visible and a password could be guessed from
 * it.
 */
export function unitHash(file: UnitFile, attachments: readonly Attachment[] = []): string {
  const hash = createHash("sha1").update(canonicalText(file));
  for (const { name, text } of dropInsOf(attachments)) {
    hash.update(`\n# ${name}\n${canonicalText(parseUnitFile(text, name))}`);
  }

  for (const { kind, name, mode, text, isSecret } of sorted(attachments)) {
    if (kind === "file") {
      hash.update(`\n# ${name} ${mode} ${isSecret ? "secret" : `${text.length}\n${text}`}`);
    }
  }

  return hash.digest("hex");
}

/** A file as it is submitted. The unit file says what it is for. */
export type GivenFile = Pick<Attachment, "kind" | "name" | "text">;

/**
 * Parses a unit with the files that were submitted with it. File= and Secret= in the unit say which files it has, with which
 * mode, and which are secret.
 * @throws FlotillaError as parseUnit, `attachment-invalid`, `attachment-too-large`, `attachment-missing`,
 *   `attachment-unnamed`
 */
export function parseUnitWith(name: string, text: string, given: readonly GivenFile[], source = name): Unit {
  const plain = given.map((file) => ({ ...file, mode: dropInMode, isSecret: false }));
  if (given.length === 0) return withoutMissing(parseUnit(name, text, source));

  checkAttachments(name, plain);

  const wanted = new Map(
    parseUnit(name, text, source, plain).flotilla.files.map((file) => [file.name, file]),
  );

  const attachments = plain.map((file): Attachment => {
    if (file.kind === "drop-in") return file;
    const { mode, isSecret } =
      wanted.get(listedName(file.name)) ?? refuseUnnamed(name, listedName(file.name));
    return { ...file, mode, isSecret };
  });

  return withoutMissing(parseUnit(name, text, source, sorted(attachments)));
}

function withoutMissing(unit: Unit): Unit {
  for (const { name, isSecret } of unit.flotilla.files) {
    if (!unit.attachments.some((file) => file.kind === "file" && listedName(file.name) === name)) {
      throw new FlotillaError(
        "attachment-missing",
        `${unit.name} has ${isSecret ? "Secret" : "File"}=${name}, but that file was not submitted`,
        { at: unit.name, hint: "put the file in the unit file's directory; flotillactl submits both" },
      );
    }
  }

  return unit;
}

function refuseUnnamed(unit: string, name: string): never {
  throw new FlotillaError("attachment-unnamed", `${unit} does not list the file ${name}`, {
    at: unit,
    hint: `add File=${name} or Secret=${name} to its [X-Flotilla] section`,
  });
}

/** For each type that has one: the options of which systemd requires at least one, and an example for the message. */
const required: Partial<Record<Unit["type"], readonly [section: string, keys: RegExp, example: string]>> = {
  service: ["Service", /^(ExecStart|ExecStop)$/, "ExecStart"],
  socket: ["Socket", /^Listen/, "ListenStream"],
  timer: ["Timer", /^On/, "OnCalendar"],
  path: ["Path", /^(Path|DirectoryNotEmpty$)/, "PathExists"],
  mount: ["Mount", /^What$/, "What"],
};

const unloadable = (at: string, reason: string, hint: string): FlotillaError =>
  new FlotillaError("unit-file-invalid", `${reason}; nothing was changed`, { at, hint });

/** Call it for new definitions only: a stored unit may be empty. @throws FlotillaError `unit-file-invalid` */
export function refuseEmpty({ name, text }: Unit, source = name): void {
  if (text === "") {
    throw unloadable(
      source,
      "the unit file is empty, which systemd treats as masked",
      "restore the file; to stop the unit, run flotillactl stop, or list it under submit in flotilla.toml",
    );
  }
}

/** Refuses a definition that no version of systemd loads. @throws FlotillaError `unit-file-invalid` */
export function refuseIncomplete(unit: Unit, source: string): void {
  refuseEmpty(unit, source);
  const [section, keys, example] = required[unit.type] ?? [];

  const isEnough = (one: Entry): boolean =>
    one.kind === "assignment" &&
    one.value !== "" &&
    ((one.section === section && !!keys?.test(one.key)) || one.key === "SuccessAction");

  if (section !== undefined && !contextOf(unit).file.entries.some(isEnough)) {
    throw unloadable(
      source,
      `systemd would reject the unit, because it has no option such as ${example}= in [${section}]`,
      "check that the file is complete, and that its section and option names are spelt correctly",
    );
  }
}
