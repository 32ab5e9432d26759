import type { MachineRecord } from "../../core/cluster/state.ts";
import { decideTakeover, takeoverInMs } from "../../core/leader/decisions/machine-loss.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { electionSlowdown } from "../../core/lease/bound.ts";
import { filesDirectory } from "../../core/lease/paths.ts";
import { closureOf } from "../../core/schedule/catalog.ts";
import { isGlobalLoadedOn, type Refusal, refusals, refuseGlobal } from "../../core/schedule/constraint.ts";
import type { Draft, InPieces } from "../../core/schedule/draft.ts";
import { choosePlacement, updateStandby } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { ownFileSystem } from "../../core/unit/mount.ts";
import { expandSpecifiers } from "../../core/unit/name.ts";
import { contextOf, isSet, listOf } from "../../core/unit/parse-context.ts";
import { isPart, type Unit } from "../../core/unit/unit.ts";
import { isBelow } from "../../core/unit/values.ts";
import { addressProgramsOf } from "../addresses/decisions.ts";
import { artifactOf, artifactPath, bundlesOf, withArtifactPath } from "../artifacts/options.ts";
import { isInPool } from "../datasets/decisions/layout.ts";
import { isRestored } from "../datasets/decisions/spec.ts";
import { derivedNames, poolDirectory } from "../datasets/options/data.ts";
import { readCommands } from "../datasets/options/state-directories.ts";

/** Something that must exist on a machine before a service can start there. */
interface StartNeed {
  /** `postgresql`: the version of PostgreSQL that the database in the directory `name` needs. */
  readonly kind: "program" | "file" | "user" | "group" | "pool" | "postgresql";
  readonly name: string;
  /** What messages call it, instead of its kind and name. */
  readonly title?: string;
  /** Why its absence before the start would prove nothing. */
  readonly uncheckable: string | undefined;
}

interface StartNeeds {
  readonly needs: readonly StartNeed[];
  /** Whether the start changes the owner of files, so that another user id may do no harm. */
  readonly setsOwner: boolean;
}

/** Reads the needs of a service from its definition. `required` are the units that start before it. */
function startNeedsOf(unit: Unit, required: readonly Unit[]): StartNeeds {
  const artifact = artifactOf(unit);
  const { text, files } = artifact
    ? withArtifactPath(artifactPath(artifact), unit.text, unit.attachments)
    : { text: unit.text, files: unit.attachments };
  const ctx = contextOf({ name: unit.name, text, attachments: files });
  const values = (key: string): string[] => listOf(ctx, "Service", key).map(({ value }) => value);
  const commands = ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"]
    .flatMap(values)
    .map(splitCommand);
  const jobs = required.filter(({ type }) => type === "service").map(({ text }) => text);
  // The shipped templates feed their scripts to the shell on standard input.
  const preparation = [...jobs, ...values("ExecStartPre"), ...values("StandardInputText")].join("\n");

  const whyUncheckable = (kind: StartNeed["kind"], name: string, earlier: string): string | undefined => {
    const root = ownFileSystem.find((key) => values(key).length > 0);
    if (root !== undefined) return `the unit sets ${root}=`;
    if (kind === "user" || kind === "group")
      return /\b(useradd|adduser|groupadd|addgroup|sysusers)\b/.test(earlier)
        ? "the unit may create it when it starts"
        : undefined;
    const volume = required.find(({ mount }) => mount && isBelow(name, mount.where));
    if (volume) return `the path is on ${volume.name}`;
    const isCreated = isBelow(name, "/run") || earlier.split(/[\s"'>;]+/).includes(name);
    return isCreated ? "the unit may create it when it starts" : undefined;
  };
  const need = (kind: StartNeed["kind"], written: string, earlier = preparation): StartNeed => {
    const name = expandSpecifiers(written, ctx.name);
    if (name === undefined || /[\\*?$\n]/.test(name))
      return { kind, name: written, uncheckable: "only systemd can expand the name" };
    return {
      kind,
      name,
      uncheckable: whyUncheckable(kind, name, expandSpecifiers(earlier, ctx.name) ?? earlier),
    };
  };
  const programs = commands.flatMap(({ isOptional, program }, index) => {
    const earlier = [...jobs, ...commands.slice(0, index).map(({ rest }) => rest)].join("\n");
    return isOptional ? [] : [need("program", program, earlier)];
  });
  // Without its programs parameter, postgresql.service looks for the server when it starts.
  const servers = readCommands(ctx, "ExecStart").flatMap(({ words: [, , call, name] }): StartNeed[] =>
    call === "exec_postgres" && name ? [{ kind: "postgresql", name, uncheckable: undefined }] : [],
  );
  // Numeric ids need no account, and systemd creates the accounts of DynamicUser=.
  const accounts = (key: string): string[] =>
    isSet(ctx, "Service", "DynamicUser")
      ? []
      : values(key)
          .slice(-1)
          .filter((name) => !/^\d+$/.test(name));
  return {
    needs: [
      ...programs,
      ...servers,
      ...bundlesOf(unit).map((bundle) => ({
        ...need("file", artifactPath(bundle), ""),
        title: bundle.title,
      })),
      ...values("EnvironmentFile").flatMap((path) => (path.startsWith("-") ? [] : [need("file", path)])),
      ...accounts("User").map((name) => need("user", name)),
      ...accounts("Group").map((name) => need("group", name)),
    ],
    setsOwner: values("StateDirectory").length > 0 || /\bchown\b/.test(preparation),
  };
}

function splitCommand(line: string): { isOptional: boolean; program: string; rest: string } {
  const [, double, single, bare, rest = ""] =
    /^(?:([-@:+!|]*"[^"]*")|([-@:+!|]*'[^']*')|(\S*))(.*)$/s.exec(line) ?? [];
  const word = (double ?? single ?? bare ?? "").replace(/["']/g, "");
  return { isOptional: /^[@:+!|]*-/.test(word), program: word.replace(/^[-@:+!|]+/, ""), rest };
}

/** systemd refuses to reload its units with less free space in /run. */
const RUN_MIB_MIN = 16;
const runSpace = "space /run";

export interface StartCheck extends StartNeeds {
  readonly unit: string;
  /** Its files follow it to the next machine, where they keep their numeric owner. */
  readonly hasData: boolean;
}

export interface StartFindings {
  /** Why the start would fail. */
  readonly obstacles: readonly string[];
  readonly unchecked: readonly string[];
}

type Answers = ReadonlyMap<string, string> | undefined;

export function startCheckOf(view: View, name: string): StartCheck | undefined {
  const { catalog } = view;
  const unit = catalog.get(name);
  if (!unit || isPart(name)) return undefined;
  const forAddresses = addressProgramsOf(unit).map(
    (name): StartNeed => ({ kind: "program", name, uncheckable: undefined }),
  );
  if (unit.type !== "service") return { unit: name, needs: forAddresses, setsOwner: false, hasData: false };
  const others = closureOf(name, catalog.requirements).filter((other) => other !== name && !isPart(other));
  const required = others.flatMap((other) => catalog.get(other) ?? []);
  const { needs, setsOwner } = startNeedsOf(unit, required);
  const dataset = catalog.get(derivedNames(name).restore)?.flotilla.backupDirectory ?? "";
  const pool = { kind: "pool", name: poolDirectory, uncheckable: undefined } as const;
  return {
    unit: name,
    needs: [
      // The cluster itself brings these files.
      ...needs.filter((need) => !need.name.startsWith(`${filesDirectory}/`)),
      ...forAddresses,
      ...(isInPool({ directory: dataset }) ? [pool] : []),
    ],
    setsOwner,
    hasData:
      required.some(({ mount }) => mount) ||
      isRestored(view, name) ||
      unit.flotilla.data?.volumeBytes !== undefined,
  };
}

const questionOf = ({ kind, name }: StartNeed): string => `${kind} ${name}`;

export const questionsFor = (checks: readonly StartCheck[]): string[] => [
  runSpace,
  ...checks.flatMap(({ needs }) => needs.map(questionOf)),
];

/** Judges a start on the target from its answers, and from those of the machine where the units run now. */
export function judgeStart(checks: readonly StartCheck[], target: Answers, source: Answers): StartFindings {
  const [obstacles, unchecked] = [new Set<string>(), new Set<string>()];
  const freeMib = Math.floor(Number(target?.get(runSpace)) / 2 ** 20);
  if (freeMib < RUN_MIB_MIN)
    obstacles.add(`/run has ${freeMib} MiB free, and systemd needs ${RUN_MIB_MIN} MiB`);
  for (const { unit, needs, hasData, setsOwner } of checks)
    for (const need of needs) {
      const question = questionOf(need);
      const [there, here] = [target?.get(question), source?.get(question)];
      const subject = `${need.title ?? question} of ${unit}`;
      if (need.kind === "postgresql" && there !== undefined) {
        const [version = "unknown"] = here?.split(":") ?? [];
        const installed = there.split(":").slice(1);
        if (installed.length === 0) obstacles.add(`PostgreSQL of ${unit} is missing`);
        else if (version === "unknown")
          unchecked.add(`PostgreSQL of ${unit}: the version of its data is unknown`);
        else if (!installed.includes(version)) obstacles.add(`PostgreSQL ${version} of ${unit} is missing`);
      } else if (there === "missing") {
        if (need.uncheckable) unchecked.add(`${subject}: ${need.uncheckable}`);
        else obstacles.add(`${subject} is missing`);
      } else if (need.kind === "user" && hasData && there !== undefined && there !== here) {
        const mismatch = `${subject} has uid ${there} on the target machine, but uid ${here} on the current machine`;
        if (here === undefined || here === "missing")
          unchecked.add(`${subject}: the uid on the current machine is unknown`);
        else if (setsOwner)
          unchecked.add(`${mismatch}; the unit must change the data's owner when it starts`);
        else obstacles.add(mismatch);
      }
    }
  return { obstacles: [...obstacles], unchecked: [...unchecked] };
}

/** The predicted effect of losing a machine now. */
export interface Loss {
  /** From the loss until the first units may start elsewhere, in milliseconds. */
  readonly takeoverMs: number;
  readonly groups: readonly GroupLoss[];
}

/** The launched units of one group that are on the machine. */
export interface GroupLoss {
  readonly units: readonly string[];
  /** As for the machine, with the FailoverDelay= of the group. */
  readonly takeoverMs?: number | undefined;
  /** The failover target of the whole group; undefined if some units could not be placed. */
  readonly to: string | undefined;
  /** Why the remaining units could not be placed. */
  readonly refusals: readonly Refusal[];
}

/** The time to detect the loss of the leader and elect a new one, in milliseconds. */
const ELECTION_MS = 1_000;

/**
 * Simulates the loss of a machine by running the leader's decisions on a copy of the cluster, assuming that the machine
 * is fenced. `hasLeader`: the leader runs there, so an election comes first.
 */
export function* simulateLoss(now: Situation, draft: Draft, id: string, hasLeader: boolean): InPieces<Loss> {
  const { view } = draft;
  const groups = launchedGroupsOn(view, id);
  const lastCopies = lastCopiesOn(view, id);
  draft.do({ kind: "suspect", machine: id, reason: "simulated failure" }, now.wallMs);
  const machine = view.state.machines.get(id);
  if (machine) updateStandby(view, machine);
  const after = afterLoss(now, view, id, hasLeader);
  const waitMs = (unit?: string) => after.nowMs - now.nowMs + (takeoverInMs(after, id, unit) ?? 0);
  const waits = groups.map((units) => Math.max(...units.map(waitMs)));
  // The bound is a fraction of a millisecond, and may be rounded down.
  const lastMs = waitMs() + 1;
  const { task } = decideTakeover({ ...after, nowMs: now.nowMs + lastMs }, id);
  const released = new Set<string>();
  for (const loss of task?.do === "take-over" ? task.losses : []) {
    draft.do(loss, now.wallMs + lastMs);
    for (const { unit } of loss.held.units) released.add(unit);
  }
  const refused = yield* placeAll(draft, released);
  const found = groups.map((units, i) => ({ ...prospectOf(view, units, id, refused), takeoverMs: waits[i] }));
  draft.undo();
  return { takeoverMs: Math.min(lastMs - 1, ...waits), groups: [...found, ...lastCopies] };
}

function launchedGroupsOn({ state, catalog, placedOn }: View, machine: string): readonly string[][] {
  const here = placedOn(machine);
  const groups = new Set([...here].map((unit) => catalog.group(unit)));
  // Units that have completed or were abandoned do not count.
  const runs = (unit: string) => state.units.get(unit)?.desired === "launched" && !state.rests.has(unit);
  return [...groups]
    .filter((group) => group.some(runs))
    .map((group) => group.filter((unit) => here.has(unit)));
}

/** The global units that run on no other machine. They do not fail over. */
function lastCopiesOn(view: View, id: string): GroupLoss[] {
  const { state, catalog } = view;
  const isOn = (machine: MachineRecord, unit: string) =>
    machine.status === "up" && isGlobalLoadedOn(view, unit, machine);
  const machines = [...state.machines.values()];
  const others = machines.filter((machine) => machine.id !== id);
  return [...catalog.globals].flatMap((unit) => {
    const isHere = machines.some((machine) => machine.id === id && isOn(machine, unit));
    if (state.units.get(unit)?.desired !== "launched" || !isHere) return [];
    if (others.some((machine) => isOn(machine, unit))) return [];
    const reasons = others.flatMap((machine) => refuseGlobal(view, unit, machine) ?? []);
    return [{ units: [unit], to: undefined, refusals: reasons }];
  });
}

/** The leader's view at the time when it may fail the machine over. A new leader does not know of earlier renewals. */
function afterLoss(now: Situation, view: View, id: string, hasLeader: boolean): Situation {
  const seen = now.machines.get(id);
  const nowMs = now.nowMs + (hasLeader ? ELECTION_MS * electionSlowdown(now.view.state.lease) : 0);
  const lease = hasLeader ? { sentUntilMs: () => undefined } : seen?.lease;
  return {
    ...now,
    view,
    nowMs,
    electedMs: hasLeader ? nowMs : now.electedMs,
    machines: new Map(seen && lease ? [[id, { ...seen, phase: "away", lease }]] : []),
    suspectedSinceMs: (machine) => now.suspectedSinceMs(machine) ?? (machine === id ? nowMs : undefined),
  };
}

/**
 * Places units as the placer does: it decides all placements before the first is committed, and then retries the rest.
 * Returns why groups remain unplaced, by unit.
 */
function* placeAll(
  { view, do: perform }: Draft,
  units: Iterable<string>,
): InPieces<ReadonlyMap<string, readonly Refusal[]>> {
  const refused = new Map<string, readonly Refusal[]>();
  for (let left = new Set(units); left.size > 0; ) {
    const decisions = [];
    for (const unit of left) {
      yield;
      const choice = choosePlacement(view, unit);
      for (const one of view.catalog.group(unit)) {
        left.delete(one);
        refused.set(one, choice.kind === "refused" ? choice.refusals : []);
      }
      if (choice.kind !== "place") continue;
      const { machine, units } = choice.decision;
      for (const placed of units) view.expect(placed.unit, machine);
      decisions.push(choice.decision);
    }
    left = new Set();
    for (const decision of decisions) {
      const { ok } = perform(decision);
      for (const { unit } of decision.units) view.expect(unit, undefined);
      const [first] = decision.units;
      if (ok && first)
        for (const unit of view.catalog.group(first.unit))
          if (!view.state.placements.has(unit)) left.add(unit);
    }
  }
  return refused;
}

function prospectOf(
  view: View,
  units: readonly string[],
  from: string,
  refused: ReadonlyMap<string, readonly Refusal[]>,
): GroupLoss {
  const homeOf = (unit: string) => view.state.placements.get(unit)?.machine;
  const [to] = new Set(units.map(homeOf));
  if (to !== undefined && to !== from && units.every((unit) => homeOf(unit) === to))
    return { units, to, refusals: [] };
  if (view.state.maintenance) {
    const message = "failover is suspended in maintenance mode; run flotillactl maintenance off";
    return { units, to: undefined, refusals: [{ machine: null, constraint: "maintenance", message }] };
  }
  // The units of one group share their refusals.
  const why = [...new Set(units.flatMap((unit) => refused.get(unit) ?? []))];
  const others = [...view.state.machines.values()].filter(({ id }) => id !== from);
  const against = (machine: MachineRecord) => refusals(view, units, machine);
  // A unit that waits for its own machine was not tried elsewhere.
  const reasons = why.length > 0 ? why : others.flatMap(against);
  return { units, to: undefined, refusals: reasons.filter(({ machine }) => machine !== from) };
}
