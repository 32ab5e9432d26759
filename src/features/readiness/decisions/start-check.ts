import { filesDirectory } from "../../../core/lease/paths.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { isRestored } from "../../datasets/decisions/final-backup.ts";
import { isInPool } from "../../datasets/decisions/layout.ts";
import { derivedNames, poolDirectory } from "../../datasets/options/data.ts";
import { type StartNeed, type StartNeeds, startNeedsOf } from "./start-needs.ts";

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
  if (unit?.type !== "service" || isPart(name)) return undefined;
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
      ...(isInPool({ directory: dataset }) ? [pool] : []),
    ],
    setsOwner,
    hasData: required.some(({ mount }) => mount) || isRestored(view, name),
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
      const subject = `${question} of ${unit}`;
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
