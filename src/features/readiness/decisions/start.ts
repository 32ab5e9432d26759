// A failover is of no use if the target lacks the service's program, its user or its directories. This file reads such
// needs from a unit (`startCheckOf`), turns them into questions for a machine, and judges the answers (`judgeStart`).
// ../controller/inspection.ts asks the machines.

import { artifactDirectory, filesDirectory } from "../../../core/lease/paths.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseExecLine } from "../../../core/unit/exec-line.ts";
import { ownFileSystem } from "../../../core/unit/mount.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { contextOf, isSet, listOf, type ParseContext } from "../../../core/unit/parse-context.ts";
import { isPart, type Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { nameAtPath, placedFiles } from "../../../core/unit/wanted-files.ts";
import { addressProgramsOf } from "../../addresses/decisions.ts";
import { artifactOf, artifactPath, bundlesOf, withArtifactPath } from "../../artifacts/options.ts";
import { isContainer } from "../../containers/options.ts";
import { isInPool } from "../../datasets/decisions/layout.ts";
import { isRestored } from "../../datasets/decisions/spec.ts";
import { derivedNames, poolDirectory } from "../../datasets/options/data.ts";
import { readCommands } from "../../datasets/options/state-directories.ts";
import { createsAccounts, dataOwnerOf, presentOwnersOf, sharedOwnersOf } from "../../owners/decisions.ts";

/** Something that must exist on a machine before a service can start there. */
interface StartNeed {
  /**
   * `postgresql`: the version of PostgreSQL that the database in the directory `name` needs. `storage`: room for a container.
   * `link`: the source of a container's mount must not be behind a forbidden link.
   */
  readonly kind: "program" | "file" | "user" | "group" | "pool" | "postgresql" | "storage" | "link";
  readonly name: string;
  /** What messages call it, instead of its kind and name. */
  readonly title?: string;
  /** Why its absence before the start would prove nothing. */
  readonly uncheckable: string | undefined;
  /** Nothing that runs earlier could supply it, so a start without it is certain to fail. */
  readonly isCertain?: boolean;
  /** The account may have any ID, because the cluster changes the owner of its files. */
  readonly isMapped?: true;
}

interface StartNeeds {
  readonly needs: readonly StartNeed[];
  /** Whether the start changes the owner of files, so that another user id may do no harm. */
  readonly setsOwner: boolean;
}

/** Reads the needs of a service from its definition. `required` are the units that start before it, and `data` its directories. */
function startNeedsOf(unit: Unit, required: readonly Unit[], data: readonly string[]): StartNeeds {
  const artifact = artifactOf(unit);
  const { text, files } = artifact
    ? withArtifactPath(artifactPath(artifact), unit.text, unit.attachments)
    : { text: unit.text, files: unit.attachments };

  const ctx = contextOf({ name: unit.name, text, attachments: files });
  const values = (key: string): string[] => listOf(ctx, "Service", key).map(({ value }) => value);
  const commands = ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"].flatMap(values);
  const jobs = required.filter(({ type }) => type === "service").map(({ text }) => text);

  // The shipped templates feed their scripts to the shell on standard input.
  const preparation = [...jobs, ...values("ExecStartPre"), ...values("StandardInputText")].join("\n");

  const whyUncheckable = (kind: StartNeed["kind"], name: string, earlier: string): string | undefined => {
    const root = ownFileSystem.find((key) => values(key).length > 0);
    if (root !== undefined) return `the unit sets ${root}=`;
    if (kind === "user" || kind === "group") {
      return createsAccounts(earlier) ? "the unit may create it when it starts" : undefined;
    }

    const volume = required.find(({ mount }) => mount && isBelow(name, mount.where));
    if (volume) return `the path is on ${volume.name}`;
    if (data.some((directory) => isBelow(name, directory))) return "the path is part of its data";

    const isCreated = isBelow(name, "/run") || earlier.split(/[\s"'>;]+/).includes(name);
    return isCreated ? "the unit may create it when it starts" : undefined;
  };

  const isUnprepared = jobs.length === 0 && startsUnprepared(unit, ctx);

  const need = (
    kind: StartNeed["kind"],
    written: string,
    earlier = preparation,
    isFirst = true,
  ): StartNeed => {
    const name = expandSpecifiers(written, ctx.name);
    if (name === undefined || /[\\*?$\n]/.test(name)) {
      return { kind, name: written, uncheckable: "only systemd can expand the name" };
    }

    return {
      kind,
      name,
      isCertain: isUnprepared && isFirst,
      uncheckable: whyUncheckable(kind, name, expandSpecifiers(earlier, ctx.name) ?? earlier),
    };
  };

  const programs = commands.flatMap((command, index) => {
    const { isOptional, program } = parseExecLine(command, "keep");

    // The quotes stay, because they delimit the path in an argument such as -o"/opt/app".
    const earlier = [...jobs, ...commands.slice(0, index).map((line) => line.replace(/^\S+/, ""))].join("\n");
    return isOptional ? [] : [need("program", program, earlier, index === 0)];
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

  const owners = new Set(placedFiles(unit.flotilla.files).flatMap(({ owner }) => owner ?? []));
  owners.delete(values("User").at(-1) ?? "");

  return {
    needs: [
      ...programs,
      ...servers,
      ...(isContainer(text) ? [containerStorage] : []),
      ...bundlesOf(unit).map((bundle) => ({
        ...need("file", artifactPath(bundle), ""),
        title: bundle.title,
      })),
      ...values("EnvironmentFile").flatMap((path) => (path.startsWith("-") ? [] : [need("file", path)])),
      ...accounts("User").map((name) => need("user", name)),
      ...accounts("Group").map((name) => need("group", name)),
      ...[...owners].map((name) => need("user", name, jobs.join("\n"))),
    ],
    setsOwner: values("StateDirectory").length > 0 || /\bchown\b/.test(preparation),
  };
}

const containerStorage: StartNeed = {
  kind: "storage",
  name: "podman",
  uncheckable: undefined,
  isCertain: true,
};

/** Whether no other unit prepares the start, and no option skips it or changes where systemd finds files. */
function startsUnprepared({ fleet, flotilla, parts, requires, order }: Unit, ctx: ParseContext): boolean {
  const wanted = listOf(ctx, "Unit", "Wants").flatMap(({ value }) => value.split(/\s+/));
  const earlier = [...requires, ...wanted, ...order.after, ...fleet.machineOf, ...flotilla.after];
  const special = /^(Condition|ExecCondition|ExecSearchPath|(Requires|Wants)MountsFor)/;

  return (
    earlier.every((name) => parts.includes(name) || /^network(-online)?\.target$/.test(name)) &&
    !ctx.file.entries.some((entry) => entry.kind === "assignment" && special.test(entry.key))
  );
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

export type Answers = ReadonlyMap<string, string> | undefined;

/** The result of `nestedMountsOf`. */
type NestedMounts = readonly { readonly source: string; readonly paths: string }[];

/** The accounts that own files of the service, besides those that it runs as. */
const ownerNeedsOf = (view: View, { name: unit, text }: Unit, known: readonly StartNeed[]): StartNeed[] =>
  [
    ...presentOwnersOf(view, unit).map((one) => ({ ...one, isMapped: true as const })),
    ...sharedOwnersOf(view, unit),
  ]
    .filter(({ kind, name }) => !known.some((need) => need.kind === kind && need.name === name))
    .map(({ id: _, ...owner }) => ({
      ...owner,
      title: `the ${owner.kind} ${owner.name} that owns files`,
      uncheckable: createsAccounts(text) ? "the unit may create it when it starts" : undefined,
    }));

export function startCheckOf(view: View, name: string, nested: NestedMounts = []): StartCheck | undefined {
  const { catalog } = view;
  const unit = catalog.get(name);
  if (!unit || isPart(name)) return undefined;

  const forAddresses = addressProgramsOf(unit).map(
    (name): StartNeed => ({ kind: "program", name, uncheckable: undefined }),
  );
  if (unit.type !== "service") return { unit: name, needs: forAddresses, setsOwner: false, hasData: false };

  const others = closureOf(name, catalog.requirements).filter((other) => other !== name && !isPart(other));
  const required = others.flatMap((other) => catalog.get(other) ?? []);
  const { needs, setsOwner } = startNeedsOf(unit, required, unit.flotilla.data?.directories ?? []);
  const dataset = catalog.get(derivedNames(name).restore)?.flotilla.backupDirectory ?? "";
  const pool = { kind: "pool", name: poolDirectory, uncheckable: undefined } as const;

  return {
    unit: name,
    needs: [
      // The cluster itself brings these files.
      ...needs.filter(
        (need) => !need.name.startsWith(`${filesDirectory}/`) && !nameAtPath(unit.flotilla.files, need.name),
      ),
      ...forAddresses,
      ...ownerNeedsOf(view, unit, needs),
      ...nested.map(
        ({ source, paths }): StartNeed => ({
          kind: "link",
          name: paths,
          title: `mount ${source}`,
          uncheckable: undefined,
          isCertain: true,
        }),
      ),
      ...(isInPool({ directory: dataset }) ? [pool] : []),
    ],
    setsOwner,
    hasData:
      required.some(({ mount }) => mount) ||
      ((isRestored(view, name) || unit.flotilla.data?.volumeBytes !== undefined) &&
        !dataOwnerOf(view, name)?.uids.length),
  };
}

/** Without artifacts and images: a start waits for their delivery. */
export const withoutDeliveries = (check: StartCheck): StartCheck => ({
  ...check,
  needs: check.needs.filter(({ name }) => !isBelow(name, artifactDirectory)),
});

/** Links are part of the data, so only the current machine knows them, and they make no other machine worse than the rest. */
export const withoutLinks = (check: StartCheck): StartCheck => ({
  ...check,
  needs: check.needs.filter(({ kind }) => kind !== "link"),
});

export const onlyLinks = (check: StartCheck): StartCheck => ({
  ...check,
  needs: check.needs.filter(({ kind }) => kind === "link"),
});

/** Whether another unit names this one in Before=, and so may supply what it needs. */
const isPreceded = ({ state, catalog }: View, name: string): boolean =>
  [...state.units.keys()].some((other) => catalog.get(other)?.order.before.includes(name) && !isPart(other));

/** Only the needs whose absence justifies a refusal. Undefined if there is none. */
export function certainCheckOf(view: View, name: string, nested?: NestedMounts): StartCheck | undefined {
  const check = startCheckOf(view, name, nested);
  if (!check) return undefined;

  const needs = withoutDeliveries(check).needs.filter(
    ({ kind, isCertain, uncheckable }) =>
      isCertain && !uncheckable && (kind === "storage" || kind === "link" || !isPreceded(view, name)),
  );

  // A service may be able to work with data of another uid.
  return needs.length > 0 ? { ...check, needs, hasData: false } : undefined;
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
  if (freeMib < RUN_MIB_MIN) {
    obstacles.add(`/run has ${freeMib} MiB free, and systemd needs ${RUN_MIB_MIN} MiB`);
  }

  for (const { unit, needs, hasData, setsOwner } of checks) {
    for (const need of needs) {
      const question = questionOf(need);
      const [there, here] = [target?.get(question), source?.get(question)];
      const subject = `${need.title ?? question} of ${unit}`;

      if (need.kind === "postgresql" && there !== undefined) {
        const [version = "unknown"] = here?.split(":") ?? [];
        const installed = there.split(":").slice(1);
        if (installed.length === 0) {
          obstacles.add(`PostgreSQL of ${unit} is missing`);
        } else if (version === "unknown") {
          unchecked.add(`PostgreSQL of ${unit}: the version of its data is unknown`);
        } else if (!installed.includes(version)) {
          obstacles.add(`PostgreSQL ${version} of ${unit} is missing`);
        }
      } else if (need.kind === "link") {
        if (here === "refused") {
          obstacles.add(`${subject} is behind a symbolic link that leaves a writable directory`);
        } else if (here === undefined) {
          unchecked.add(`${subject}: its links on the current machine are unknown`);
        }
      } else if (need.kind === "storage") {
        if (there === "full") obstacles.add("the disk with Podman's storage is full");
      } else if (there === "missing" || there === "dangling") {
        if (need.uncheckable) unchecked.add(`${subject}: ${need.uncheckable}`);
        else obstacles.add(`${subject} is missing`);
      } else if (need.kind === "user" && hasData && !need.isMapped && there !== undefined && there !== here) {
        const mismatch = `${subject} has uid ${there} on the target machine, but uid ${here} on the current machine`;
        if (here === undefined || here === "missing") {
          unchecked.add(`${subject}: the uid on the current machine is unknown`);
        } else if (setsOwner) {
          unchecked.add(`${mismatch}; the unit must change the data's owner when it starts`);
        } else {
          obstacles.add(mismatch);
        }
      }
    }
  }

  return { obstacles: [...obstacles], unchecked: [...unchecked] };
}

/** The obstacles for `certainCheckOf`, with their remedy. A full /run is none, because a restart needs no reload. */
export function judgeCertainStart(check: StartCheck, answers: Answers) {
  const questions = check.needs.map(questionOf).filter((one) => answers?.get(one) !== "dangling");
  const relevant = new Map(questions.map((one) => [one, answers?.get(one) ?? "unknown"]));
  const { obstacles } = judgeStart([check], relevant, relevant);
  const found = new Set(relevant.values());
  if (found.has("refused")) {
    return { obstacles, remedy: "remove the link", alternative: "mount its target instead" };
  }

  return { obstacles, remedy: found.has("full") ? "free some space there" : "install what is missing there" };
}
