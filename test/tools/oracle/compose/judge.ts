// Judges the plays of one project. A *difference* from Compose may have a row in the manual. A *fault* breaks a promise of
// Flotilla itself, so nothing excuses it, and it counts even after the two sides have come apart.
import { areSame, type Difference, differingUnits, judgeBy, type Outcome } from "../compare.ts";
import type { JudgedStep, Report } from "../report.ts";
import { parseStep } from "../scenario.ts";
import { exceptions } from "./exceptions.ts";
import { type Project, RELOCATIONS, REPLICATED, type Service, scaleAfter } from "./projects.ts";
import type { Claims, Observation, Play } from "./recording.ts";
import { isDown, mayBeDown, mayHaveCompleted, type Trial } from "./trial.ts";

const withStartsOnly = (outcome: Outcome): Outcome => ({
  ...outcome,
  events: outcome.events.filter((event) => event.includes(" start ")),
});

/** Whether `service` started while its dependency was starting, and had not yet become healthy or completed. */
function isEarly({ events }: Outcome, service: string, dependency: string): boolean {
  const start = events.findIndex((event) => event.startsWith(`${service} start `));
  const ready = events.indexOf(`${dependency} ready`);
  return start >= 0 && ready > start;
}

function differencesOf({ project, compose, flotilla }: Trial): Difference[] {
  const awaited = project.services.flatMap(({ name, dependsOn }) =>
    Object.keys(dependsOn)
      .filter((after) => dependsOn[after]!.condition !== "service_started")
      .map((after) => ({ kind: "order", unit: name, after }) as const),
  );

  const different = differingUnits(withStartsOnly(compose), withStartsOnly(flotilla));

  return [
    ...(compose.isSuccess === flotilla.isSuccess ? [] : [{ kind: "status" } as const]),
    ...different.map((unit) => ({ kind: "unit", unit }) as const),
    ...awaited.filter(({ unit, after }) => isEarly(flotilla, unit, after) && !isEarly(compose, unit, after)),
  ];
}

const list = (items: readonly string[]): string => items.join(", ") || "none";

function faultsOfMachines(
  { services }: Project,
  { isStuck, running, processes, answers }: Observation,
): string[] {
  const servers = processes.filter((process) =>
    services.some(({ name, kind }) => kind === "server" && name === process.split(" ")[1]),
  );

  return [
    ...(isStuck ? ["the step does not end"] : []),
    ...(processes.length > running.size ? [`a service runs twice: ${list(processes)}`] : []),
    ...(list(servers) === list(answers) ? [] : [`${list(servers)} should answer, but ${list(answers)} did`]),
  ];
}

const isReplica = (process: string): boolean => process.split(" ")[1] === REPLICATED;

/** The other rules assume one process for each service. */
const withoutReplicas = (seen: Observation): Observation => ({
  ...seen,
  events: seen.events.filter((event) => !event.startsWith(`${REPLICATED} `)),
  running: new Map([...seen.running].filter(([name]) => name !== REPLICATED)),
  processes: seen.processes.filter((process) => !isReplica(process)),
});

function faultsOfScale({ project, observations }: Play, index: number): string[] {
  const { count = 0, revision } = scaleAfter(project, project.steps.slice(0, index + 1)) ?? {};
  const replicas = observations[index]!.processes.filter(isReplica);
  const isRight = replicas.length === count && replicas.every((one) => one.endsWith(` ${revision}`));
  return isRight ? [] : [`${count} replicas of revision ${revision} should run, but ${list(replicas)} do`];
}

function faultsOfRelocation({ step, before, flotilla }: Trial): string[] {
  const { verb, words } = parseStep(step);
  if (!RELOCATIONS.includes(verb)) {
    return [];
  }

  const lost = [...before].filter(([name, revision]) => flotilla.running.get(name) !== revision);
  const misplaced = flotilla.processes.filter(
    (process) => process.startsWith(`${words[0]} `) !== (verb === "move"),
  );

  return [
    ...lost.map(([name]) => `${name} ran before, and is down`),
    ...(flotilla.isSuccess ? misplaced.map((process) => `${process} is on the wrong machine`) : []),
  ];
}

function faultsOfSuccess(trial: Trial): string[] {
  const { verb, words } = parseStep(trial.step);
  const { isSuccess, running } = trial.flotilla;

  const isWrong = (service: Service): boolean =>
    verb === "stop"
      ? running.has(service.name)
      : ["start", "restart", "repair"].includes(verb) &&
        !running.has(service.name) &&
        !mayHaveCompleted(trial, service);

  return trial.project.services
    .filter(({ name, profile }) => isSuccess && profile !== "off" && (words[0] ?? name) === name)
    .filter(isWrong)
    .map(({ name }) => `the command succeeds, but ${name} ${verb === "stop" ? "runs" : "is down"}`);
}

function faultsOfClaims(trial: Trial, claims: Claims): string[] {
  const running = list([...trial.flotilla.running.keys()]);
  const down = trial.project.services.filter((service) => isDown(trial, service)).map(({ name }) => name);

  const judgeListing = (command: string, shown: readonly string[]): string[] =>
    list(shown) === running ? [] : [`${command} shows ${list(shown)} as running, instead of ${running}`];

  const judgeCheck = (command: string, problems: readonly string[]): string[] => {
    if (down.length > 0) {
      return problems.length > 0 ? [] : [`${command} passes although ${list(down)} is down`];
    }

    const isExcused = trial.project.services.some((service) => mayBeDown(trial, service));
    return isExcused
      ? []
      : problems.map((problem) => `${command} fails although nothing is down: ${problem}`);
  };

  return [
    ...judgeListing("ps", claims.runningInPs),
    ...judgeListing("list-units", claims.runningInListUnits),
    ...judgeCheck("cluster status --check", claims.checkProblems),
    ...judgeCheck("ready", claims.readyProblems),
  ];
}

function describeService({ kind, restart, hasHealthCheck, stopStatus, profile, dependsOn }: Service): string {
  const dependencies = Object.entries(dependsOn).map(
    ([name, { condition, restart, required }]) =>
      `depends on ${name} (${condition}${restart ? ", restart" : ""}${required ? "" : ", optional"})`,
  );

  return [
    kind,
    ...(restart ? [`restart ${restart}`] : []),
    ...(hasHealthCheck ? ["health check"] : []),
    ...(stopStatus === 0 ? [] : [`stops with ${stopStatus}`]),
    ...(profile ? [`profile ${profile}`] : []),
    ...dependencies,
  ].join("\n");
}

export function comparePlays(reference: Play, candidate: Play): Report {
  const { project } = candidate;
  const trials: Trial[] = [];
  const steps: JudgedStep[] = [];

  for (const [index, flotilla] of candidate.observations.map(withoutReplicas).entries()) {
    const compose = reference.observations.map(withoutReplicas)[index];
    if (compose === undefined) {
      break;
    }

    const step = project.steps[index]!;
    const previous = trials.at(-1);
    const before = previous?.flotilla.running ?? new Map();
    const trial = { project, step, earlier: [...trials], before, compose, flotilla };
    const isComparable = previous === undefined || areSame(previous.compose.running, before);

    trials.push(trial);
    steps.push({
      step,
      verdict: isComparable ? judgeBy(exceptions, trial, differencesOf(trial)) : undefined,
      faults: [
        ...faultsOfMachines(project, compose).map((fault) => `with Compose, ${fault}`),
        ...faultsOfMachines(project, flotilla),
        ...faultsOfScale(reference, index).map((fault) => `with Compose, ${fault}`),
        ...faultsOfScale(candidate, index),
        ...faultsOfRelocation(trial),
        ...faultsOfSuccess(trial),
        ...faultsOfClaims(trial, flotilla.claims!),
      ],
      outcomes: { compose, flotilla },
    });
  }

  const units = Object.fromEntries(project.services.map((each) => [each.name, describeService(each)]));
  return { scenario: { name: project.name, units, steps: project.steps }, steps };
}
