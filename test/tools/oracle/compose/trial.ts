// One step of a project on both sides, and what the machines show of Flotilla's services after it.
import { eventsOf, type Running } from "../compare.ts";
import type { Step } from "../scenario.ts";
import type { Project, Service } from "./projects.ts";
import type { Observation } from "./recording.ts";

export interface Trial {
  readonly project: Project;
  readonly step: Step;
  readonly earlier: readonly Trial[];
  /** What ran before the step under Flotilla. */
  readonly before: Running;
  readonly compose: Observation;
  readonly flotilla: Observation;
}

/** The step in which the service has exited with 0, if that is the last that it did. */
function cleanExitOf(trial: Trial, { name }: Service): Step | undefined {
  const last = [...trial.earlier, trial].findLast(({ flotilla }) => eventsOf(flotilla, name).length > 0);
  return last && eventsOf(last.flotilla, name).at(-1) === `${name} exit 0` ? last.step : undefined;
}

/** A server never completes. A worker does so only by itself, or when Podman stops it and leaves no trace of that. */
export function mayHaveCompleted(trial: Trial, service: Service): boolean {
  const { name, kind } = service;
  const step = cleanExitOf(trial, service);

  return kind === "job"
    ? step !== undefined
    : kind === "worker" && (step === `exit-0 ${name}` || step === `engine-stop ${name}`);
}

const isAbsent = ({ flotilla }: Trial, { name }: Service): boolean =>
  flotilla.claims?.launched.includes(name) === true && !flotilla.running.has(name);

/** Whether the service should run, and does not. */
export const isDown = (trial: Trial, service: Service): boolean =>
  isAbsent(trial, service) && !mayHaveCompleted(trial, service);

export const mayBeDown = (trial: Trial, service: Service): boolean =>
  isDown(trial, service) ||
  (isAbsent(trial, service) && cleanExitOf(trial, service) === `engine-stop ${service.name}`);
