// What one side did with a project. It is kept in a file, so that it can be judged again without machines.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Outcome } from "../compare.ts";
import type { Project } from "./projects.ts";

/** What Flotilla says of a project. The lists have names of services. */
export interface Claims {
  readonly launched: readonly string[];
  readonly runningInPs: readonly string[];
  readonly runningInListUnits: readonly string[];
  /** The problems of the project for which `cluster status --check` fails. */
  readonly checkProblems: readonly string[];
  /** The problems of the project for which `ready` fails, whichever machine is lost. */
  readonly readyProblems: readonly string[];
}

export interface Observation extends Outcome {
  /** Each has the form `MACHINE SERVICE REVISION`. */
  readonly processes: readonly string[];
  /** The answers of the published ports, in the same form. */
  readonly answers: readonly string[];
  /** The command still waited although nothing happened any more, or the project did not come to rest. No step follows. */
  readonly isStuck: boolean;
  /** Absent for Compose. */
  readonly claims?: Claims | undefined;
}

export interface Play {
  readonly project: Project;
  /** One for each step that was played. */
  readonly observations: Observation[];
}

export const isFinished = ({ project, observations }: Play): boolean =>
  observations.length === project.steps.length || observations.at(-1)?.isStuck === true;

export function savePlay(directory: string, { project, observations }: Play): void {
  const plain = observations.map((each) => ({ ...each, running: [...each.running] }));

  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/${project.name}.json`, JSON.stringify({ project, observations: plain }));
}

/** Undefined unless the directory has a finished play of the project as it is generated now. */
export function readPlay(directory: string, project: Project): Play | undefined {
  const file = `${directory}/${project.name}.json`;
  if (!existsSync(file)) {
    return undefined;
  }

  const play: Play = JSON.parse(readFileSync(file, "utf8"), (key, value) =>
    key === "running" ? new Map(value) : value,
  );

  return JSON.stringify(play.project) === JSON.stringify(project) && isFinished(play) ? play : undefined;
}
