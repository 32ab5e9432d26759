// The differences from Compose that the oracle accepts. Each entry is one row of the table "Starts and stops" in
// docs/reference/compose.md. A rule looks at the situation that its row describes, and at what Flotilla did in it.
import { type Difference, type Exception, eventsOf, type Outcome } from "../compare.ts";
import { parseStep } from "../scenario.ts";
import { APPLIES, type Dependency, RELOCATIONS, type Service } from "./projects.ts";
import { mayBeDown, mayHaveCompleted, type Trial } from "./trial.ts";

type ServiceRule = (trial: Trial, service: Service) => boolean;

const verbOf = ({ step }: Trial): string => parseStep(step).verb;

/** Undefined if the step concerns the whole project. */
const targetOf = ({ step }: Trial): string | undefined => parseStep(step).words[0];

const startsOf = (outcome: Outcome, name: string): number =>
  eventsOf(outcome, name).filter((event) => event.includes(" start ")).length;

const isUntouched = ({ flotilla, before }: Trial, name: string): boolean =>
  eventsOf(flotilla, name).length === 0 && flotilla.running.has(name) === before.has(name);

/** It has started once, and then ran on or completed. */
const hasStarted = ({ flotilla }: Trial, { name, kind }: Service): boolean =>
  startsOf(flotilla, name) === 1 && (kind === "job" || flotilla.running.has(name));

const wasLaunched = ({ earlier }: Trial, name: string): boolean =>
  earlier.at(-1)?.flotilla.claims?.launched.includes(name) === true;

const wasDown = ({ earlier }: Trial, service: Service): boolean =>
  earlier.length > 0 && mayBeDown(earlier.at(-1)!, service);

type Filter = (dependency: Dependency) => boolean;

const withRestart: Filter = ({ restart, required }) => restart && required;

/** The services on which this one depends, directly or through others. */
function dependenciesOf(trial: Trial, { dependsOn }: Service, filter: Filter = () => true): string[] {
  return trial.project.services
    .filter(({ name }) => name in dependsOn && filter(dependsOn[name]!))
    .flatMap((other) => [other.name, ...dependenciesOf(trial, other, filter)]);
}

const startedService = ({ project, step }: Trial): Service | undefined =>
  project.services.find(({ name }) => step === `start ${name}`);

const forService =
  (rule: ServiceRule) =>
  (trial: Trial, difference: Difference): boolean =>
    difference.kind === "unit" &&
    trial.project.services.some((service) => service.name === difference.unit && rule(trial, service));

const staysDown: ServiceRule = (trial, service) =>
  ["up", "change"].includes(verbOf(trial)) &&
  targetOf(trial) !== service.name &&
  wasDown(trial, service) &&
  isUntouched(trial, service.name) &&
  !trial.flotilla.isSuccess;

const isRequired = (trial: Trial, name: string): boolean =>
  trial.project.services.some(
    (service) =>
      wasLaunched(trial, service.name) && dependenciesOf(trial, service, withRestart).includes(name),
  );

const isRefusedStop = (trial: Trial): boolean =>
  verbOf(trial) === "stop" && !trial.flotilla.isSuccess && isRequired(trial, targetOf(trial) ?? "");

export const exceptions: readonly Exception<Trial>[] = [
  {
    row: "Reboot, move or failover",
    explains: forService(
      (trial, service) =>
        RELOCATIONS.includes(verbOf(trial)) &&
        (wasLaunched(trial, service.name) || isRequired(trial, service.name)) &&
        hasStarted(trial, service),
    ),
  },
  {
    row: "Reboot after `stop`",
    explains: forService(
      (trial, { name }) =>
        verbOf(trial) === "reboot" && !wasLaunched(trial, name) && isUntouched(trial, name),
    ),
  },
  {
    row: "Completed service",
    explains: forService(
      (trial, service) =>
        [...APPLIES, "start"].includes(verbOf(trial)) &&
        trial.step !== `change ${service.name}` &&
        wasLaunched(trial, service.name) &&
        mayHaveCompleted(trial, service) &&
        isUntouched(trial, service.name),
    ),
  },
  {
    row: "`apply` while a service is down",
    explains: (trial, difference) =>
      difference.kind === "status"
        ? trial.project.services.some((service) => staysDown(trial, service))
        : forService(staysDown)(trial, difference),
  },
  {
    row: "`start` of a running or completed service",
    explains: forService((trial, { name }) => {
      const target = startedService(trial);
      const isDependency = target !== undefined && dependenciesOf(trial, target).includes(name);
      if (!isDependency || !isUntouched(trial, name)) return false;

      return (
        trial.before.has(target.name) || (mayHaveCompleted(trial, target) && isUntouched(trial, target.name))
      );
    }),
  },
  {
    row: "`start` with a dependency that has failed",
    explains: forService((trial, { name }) => {
      const target = startedService(trial);
      if (!target || !isUntouched(trial, name)) return false;

      const involved = [target.name, ...dependenciesOf(trial, target)];
      const services = trial.project.services.filter((service) => involved.includes(service.name));

      return services
        .filter((failed) => wasDown(trial, failed) && isUntouched(trial, failed.name))
        .filter((failed) =>
          services.some(({ dependsOn }) => dependsOn[failed.name]?.condition === "service_started"),
        )
        .some((failed) => [failed.name, ...dependenciesOf(trial, failed)].includes(name));
    }),
  },
  {
    row: "`start` with an optional dependency",
    explains: forService((trial, { name }) => {
      const target = startedService(trial);
      const isNeeded = (by: Filter): boolean =>
        target !== undefined && dependenciesOf(trial, target, by).includes(name);
      return isNeeded(() => true) && !isNeeded(({ required }) => required) && isUntouched(trial, name);
    }),
  },
  {
    row: "Optional dependency that waits for another",
    explains: ({ project }, difference) => {
      if (difference.kind !== "order") return false;

      const dependsOn = (service: string) => project.services.find(({ name }) => name === service)!.dependsOn;
      const isOptional = !dependsOn(difference.unit)[difference.after]!.required;
      return isOptional && Object.values(dependsOn(difference.after)).some(({ required }) => required);
    },
  },
  {
    row: "Changed dependency",
    explains: forService(
      (trial, service) =>
        verbOf(trial) === "change" &&
        dependenciesOf(trial, service).includes(targetOf(trial)!) &&
        !dependenciesOf(trial, service, withRestart).includes(targetOf(trial)!) &&
        trial.before.has(service.name) &&
        isUntouched(trial, service.name),
    ),
  },
  {
    row: "`podman stop`",
    explains: forService(
      (trial, service) =>
        trial.step === `engine-stop ${service.name}` &&
        (["always", "unless-stopped"].includes(service.restart) ||
          (service.restart === "on-failure" && service.stopStatus !== 0)) &&
        hasStarted(trial, service),
    ),
  },
  {
    row: "Crash of a dependency with `restart: true`",
    explains: forService(
      (trial, service) =>
        ["engine-stop", "kill", "exit-0", "exit-1"].includes(verbOf(trial)) &&
        dependenciesOf(trial, service, withRestart).includes(targetOf(trial)!) &&
        startsOf(trial.flotilla, targetOf(trial)!) === 1 &&
        hasStarted(trial, service),
    ),
  },
  {
    row: "`restart` of an optional dependency",
    explains: forService((trial, { name, dependsOn }) => {
      const target = targetOf(trial) ?? "";
      const isOptional = dependsOn[target]?.restart === true && !dependsOn[target].required;
      return verbOf(trial) === "restart" && isOptional && isUntouched(trial, name);
    }),
  },
  {
    row: "`stop` of a dependency with `restart: true`",
    explains: (trial, difference) =>
      isRefusedStop(trial) &&
      (difference.kind === "status" ||
        (difference.unit === targetOf(trial) && isUntouched(trial, difference.unit))),
  },
];
