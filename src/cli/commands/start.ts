// `flotillactl submit`, `load` and `start` differ only in how far they take a unit, so they share this file.
// `runStartVerb` is the whole sequence: read and render the files, compare them with the cluster's units, deliver
// images and artifacts, send one request, and wait for the result (../units/wait.ts). A unit that differs from the
// cluster's is refused without --replace.

import { dirname, join } from "node:path";
import type { Command } from "commander";
import { parseKnown } from "../../api/client/known-unit.ts";
import type { DesiredState, SubmitAnswer, UnitView } from "../../api/contract/unit.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { refuseAdoptions } from "../../features/adoption/commands/adopt.ts";
import { overwritesFallback, removeFallback } from "../../features/apply/commands/fallback-proxy.ts";
import { missingDependenciesOf, otherMembersOf } from "../../features/containers/commands/compose-project.ts";
import { isContainer, isQuadlet } from "../../features/containers/options.ts";
import { expandReplicaSets, tellFindings } from "../../features/replica-sets/commands/replica-set.ts";
import { completeRollout } from "../../features/rollouts/commands/follow.ts";
import { snapshotBeforeRelease } from "../../features/rollouts/commands/release-snapshot.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  addSourceOptions,
  addWaitOptions,
  type DataLossOptions,
  isPatient,
  timeoutMsOf,
  type WaitOptions,
} from "../arguments/change-options.ts";
import { renderUnitArguments, type TemplateSettings, type UnitArgument } from "../arguments/unit-args.ts";
import { tellOnInterrupt, usageError } from "../exit.ts";
import { callOnTerminal } from "../machines/names.ts";
import { addShowValuesOption, differenceOf } from "../output/diff.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { awaitDependents, failedDependents } from "../units/dependents.ts";
import { throwOnFailures } from "../units/failures.ts";
import { describeSecrets, hasSecrets, readText } from "../units/local-unit.ts";
import { type Definitions, definitionsOf, localUnitsOf } from "../units/request.ts";
import {
  type Candidate,
  checkLocalUnits,
  describeWarning,
  resolveUnits,
  submissionOf,
  tellWarnings,
  withText,
} from "../units/resolve.ts";
import { expandGlobs, selectUnit } from "../units/selection.ts";
import { isRestartedByRelease } from "../units/verdict.ts";
import { waitForUnits } from "../units/wait.ts";

type StartVerb = "submit" | "load" | "start";

interface StartVerbOptions extends WaitOptions, DataLossOptions, TemplateSettings {
  readonly replace?: boolean;
  readonly pull?: boolean;
  readonly rolling?: boolean;
  /** Running targets are named only to be checked, so their jobs do not run again. */
  readonly keepsJobs?: boolean;
}

const desiredBy = { submit: undefined, load: "loaded", start: "launched" } as const;

/** Runs submit, load or start: sends the units that the cluster lacks, asks for the state, and waits for it. */
export async function runStartVerb(
  verb: StartVerb,
  given: readonly string[],
  options: StartVerbOptions,
  session: Session,
) {
  const rendered = await renderUnitArguments(await expandGlobs(session.client, given), options);
  if (options.rolling && !options.replace) throw usageError("--rolling requires --replace");
  if (options.pull && !options.replace) throw usageError("--pull requires --replace");

  const named = verb === "submit" ? rendered : await expandReplicaSets(rendered);
  const asSubmitted = named.some(({ name }) => isQuadlet(name))
    ? await withGeneratedServices(session, named)
    : named;

  const units = options.rolling ? await withInstances(session, asSubmitted) : asSubmitted;
  const isReplacing = options.replace ?? false;
  const resolved = await resolveUnits(session.client, units, isReplacing);
  refuseAdoptions(resolved);

  const hasContainers = resolved.some(({ local }) => isContainer(local?.unit.text ?? ""));
  const found = hasContainers ? await withPinnedImages(session, resolved, verb, options) : resolved;
  const overwriting = found.filter(overwritesFallback);
  const guarded = found.filter((one) => !overwriting.includes(one));
  const different = guarded.filter(isDifferent);

  if (isReplacing) refuseReplacing([...different, ...guarded.filter(mayDifferInSecrets)], verb);
  else refuseDifference(different);

  if (!options.rolling) refuseTemplates(verb, found);
  if (found.some(({ local }) => local?.unit.flotilla.artifact ?? local?.unit.flotilla.image)) {
    await (await import("../../features/artifacts/commands/check.ts")).checkLocalArtifacts(found);
    await (await import("../../features/artifacts/commands/deliver.ts")).deliverArtifacts(session, found);
  }

  if (isReplacing) {
    const released = found.filter((one) => !one.known || isDifferent(one));
    await snapshotBeforeRelease(session, released, options.acceptDataLoss);
  }

  const locals = found.flatMap(({ local }) => local ?? []);
  if (locals.some(({ inputs }) => inputs)) {
    await (await import("../../features/apply/commands/renderings.ts")).recordRenderings(
      session.client,
      locals,
    );
  }

  const replaced = found.filter((one) => isDifferent(one) || mayDifferInSecrets(one));
  const failedBefore = await failedDependents(
    session,
    replaced.flatMap(({ known }) => known ?? []),
  );

  const rest = options.rolling ? await rollOut(session, found, asSubmitted, options) : found;
  if (overwriting.length > 0) {
    await sendRequest(session, overwriting, undefined, { ...options, replace: true });
  }

  if (verb !== "submit") await removeFallback(session, rest, timeoutMsOf(options));
  const all = verb === "submit" ? rest : await withProjects(session, verb, rest);

  // fleet's load stops running units. Ours leaves them running.
  const concerned = verb === "load" ? all.filter(({ known }) => known?.desired !== "launched") : all;
  const names = concerned.map(({ name }) => name);
  if (names.length === 0) return;

  const asked = `the request to ${verb} ${names.join(", ")}`;
  const stored = await tellOnInterrupt(
    `${asked} may already have been sent`,
    sendRequest(session, concerned, desiredBy[verb], options),
  );

  if (verb === "submit") {
    await noteOlderInstances(session, concerned);
  } else {
    await tellOnInterrupt(
      `${asked} is still being processed`,
      awaitResult(session, verb, concerned, definitionsOf(localUnitsOf(found), stored), options).then(() =>
        expectDependents(session, found, stored, failedBefore, options),
      ),
    );
  }
}

/** `start` for a unit or project of the cluster, without looking for files. */
export async function startKnownUnit(session: Session, name: string, options: WaitOptions): Promise<void> {
  const named = { name, known: withText(await selectUnit(session.client, name)), local: undefined };
  const all = await withProjects(session, "start", [named]);

  await session.client.desire({ names: all.map(nameOf), desired: "launched" });
  await awaitResult(session, "start", all, new Map(), options);
}

async function expectDependents(
  session: Session,
  found: readonly Candidate[],
  stored: SubmitAnswer["units"],
  failedBefore: readonly string[],
  options: StartVerbOptions,
): Promise<void> {
  if (!options.block) return;

  const hasNewSecrets = (one: Candidate): boolean =>
    mayDifferInSecrets(one) &&
    stored.some(({ name, outcome }) => name === one.name && outcome === "replaced");

  const released = found
    .filter((one) => isDifferent(one) || hasNewSecrets(one))
    .flatMap(({ known }) => known ?? []);
  const timeoutMs = timeoutMsOf(options);
  const failures = await awaitDependents(
    session,
    released,
    failedBefore,
    released.map(({ name }) => name),
    timeoutMs,
  );
  await throwOnFailures(session, failures, timeoutMs);
}

/** An instance of the cluster has its own copy of the template, so even a restart would run the former text. */
async function noteOlderInstances({ client }: Session, submitted: readonly Candidate[]): Promise<void> {
  const templates = submitted.filter((one) => one.known?.isTemplate && isDifferent(one));
  const known = templates.length === 0 ? [] : (await client.units()).units;

  for (const template of templates) {
    const older = known
      .filter(({ name, isDestroyed }) => !isDestroyed && parseUnitName(name).template === template.name)
      .filter(({ name }) => !submitted.some((one) => one.name === name));

    if (older.length > 0) {
      const count = older.length === 1 ? "instance keeps" : "instances keep";
      tell(
        `Note: ${older.length} ${count} the former definition; run flotillactl start --replace --rolling ${template.name}`,
      );
    }
  }
}

/** Adds the units of each Compose project that is named, and the dependencies of each service that is started. */
async function withProjects(
  { client }: Session,
  verb: StartVerb,
  found: readonly Candidate[],
): Promise<Candidate[]> {
  const named = found.flatMap(({ known }) => known ?? []);
  const members = await otherMembersOf(client, named);
  const dependencies = verb === "start" ? await missingDependenciesOf(client, named) : [];

  const names = [...members, ...dependencies].filter(({ isTemplate }) => !isTemplate).map(({ name }) => name);
  const open = [...new Set(names)].filter((name) => !found.some((one) => one.name === name));
  const { units } = open.length === 0 ? { units: [] } : await client.units({ names: open, text: true });
  return [...found, ...units.map((unit) => ({ name: unit.name, known: withText(unit), local: undefined }))];
}

/** Adds the instances that the cluster has of each template, so that they change with it. */
async function withInstances({ client }: Session, units: readonly UnitArgument[]): Promise<UnitArgument[]> {
  const known = (await client.units()).units.filter(({ isDestroyed }) => !isDestroyed);
  const all = new Map(units.map((unit) => [unit.name, unit]));

  for (const template of units) {
    const text = template.rendered ?? (await readText(template.path));
    for (const { name } of known.filter((unit) => parseUnitName(unit.name).template === template.name)) {
      const path = join(dirname(template.path), name);
      const rendered = (await readText(path)) ?? text;
      if (!all.has(name)) {
        all.set(name, {
          name,
          path,
          template,
          quadlet: template.quadlet,
          ...(rendered !== undefined && { rendered }),
        });
      }
    }
  }

  return [...all.values()];
}

/** Rolls out the units that the cluster already has. Returns the units that are to be started or checked afterwards. */
async function rollOut(
  session: Session,
  found: readonly Candidate[],
  named: readonly UnitArgument[],
  options: StartVerbOptions,
): Promise<Candidate[]> {
  const isTemplate = ({ name }: Candidate): boolean => parseUnitName(name).isTemplate;
  const isRunning = ({ known }: Candidate): boolean => known?.desired === "launched";

  const isToStart = (one: Candidate): boolean =>
    !isTemplate(one) && !isRunning(one) && named.some(({ name }) => name === one.name);

  const rolled = found.filter((one) => one.local && !isToStart(one));
  const { acceptDataLoss } = options;
  checkLocalUnits(rolled);

  if (rolled.length > 0) {
    const answer = await session.client.call("POST /v1/rollouts", {
      body: { units: rolled.map(submissionOf), acceptDataLoss },
    });
    tellWarnings(answer, rolled);

    const launched = found.filter(isRunning).map(nameOf);
    if (options.block) await completeRollout(session, answer.rollout, timeoutMsOf(options), launched);
  }

  const checked = options.block ? found.filter(isRunning) : [];
  return [...checked.map((one) => ({ ...one, local: undefined })), ...found.filter(isToStart)];
}

/** Replaces Quadlet files by their services. Loads that code only here, because most units are no Quadlets. */
async function withGeneratedServices(
  { client }: Session,
  units: readonly UnitArgument[],
): Promise<UnitArgument[]> {
  const { generateQuadletArguments } = await import("../../features/containers/commands/quadlet.ts");
  return generateQuadletArguments(client, units);
}

/** Pins the images of containers. Only --replace follows a tag that has moved. */
async function withPinnedImages(
  session: Session,
  found: readonly Candidate[],
  verb: StartVerb,
  { replace: isReplacing = false, pull = false }: StartVerbOptions,
): Promise<Candidate[]> {
  const { pinImages } = await import("../../features/containers/commands/image.ts");
  const locals = await pinImages(
    session,
    found.flatMap(({ local }) => local ?? []),
    {
      known: found.flatMap(({ known }) => known ?? []),
      isUpdating: isReplacing,
      isPulling: pull,
      isIdle: verb !== "start",
      repinWith: isReplacing ? undefined : `${verb} --replace`,
      warn: (warning) => tell(describeWarning(warning)),
    },
  );

  return found.map((one) => ({ ...one, local: locals.find(({ unit }) => unit.name === one.name) }));
}

const isDifferent = ({ known, local }: Candidate) =>
  known !== undefined && local !== undefined && known.hash !== local.unit.hash;

/** Whether the text differs, perhaps only in comments. Such a change is sent only with --replace. */
const isReworded = ({ known, local }: Candidate) =>
  known?.text !== undefined && local !== undefined && known.text !== local.unit.text;

/** Whether only the cluster can compare the definitions, because they include secrets. */
const mayDifferInSecrets = ({ known, local }: Candidate) =>
  known !== undefined && local !== undefined && hasSecrets(local);

/** Sends one request for all units, so that the cluster takes all or none. */
async function sendRequest(
  { client }: Session,
  candidates: readonly Candidate[],
  desired: DesiredState | undefined,
  { replace = false, acceptDataLoss, rolling, keepsJobs = rolling }: StartVerbOptions,
): Promise<SubmitAnswer["units"]> {
  const names = candidates.map(({ name }) => name);

  const mustSubmit = (one: Candidate) =>
    one.known === undefined || isDifferent(one) || mayDifferInSecrets(one) || (replace && isReworded(one));

  if (!candidates.some(mustSubmit)) {
    // A release that is repeated must not run the migration that it has spared the first time.
    const isRelease = replace && names.some((name) => !name.endsWith(".target"));
    if (desired !== undefined) await client.desire({ names, desired, keepsJobs: isRelease || keepsJobs });
    return [];
  }

  checkLocalUnits(candidates);
  const units = candidates.map(submissionOf);
  const answer = await client.submit({
    units,
    replace,
    acceptDataLoss,
    ...(desired === undefined ? {} : { desired }),
  });

  refuseOtherSecrets(answer, candidates);
  tellWarnings(answer, candidates);

  for (const { name, outcome } of answer.units) {
    if (outcome === "created" || outcome === "replaced") print(`Unit ${name} inactive`);
  }

  if (desired === "launched" && !keepsJobs) await startRunningTargets(client, candidates, replace);
  return answer.units;
}

/**
 * A submission leaves a running target alone, so its jobs need a request of their own. A release with --replace often names all of
 * its files, and does not expect the target's migration to run again.
 */
async function startRunningTargets(
  client: Session["client"],
  candidates: readonly Candidate[],
  isRelease: boolean,
): Promise<void> {
  const jobs = candidates.flatMap(({ local }) => (local?.unit.runsOnce ? local.unit : []));
  const names: string[] = [];

  for (const one of candidates.filter(({ name }) => name.endsWith(".target"))) {
    if (one.known?.current !== "launched" || isDifferent(one)) continue;

    // The submission has just started these, and they must not run a second time.
    const { wants, requires } = parseKnown(one.known);
    const started = jobs.filter(
      ({ name, wantedBy }) => [...wants, ...requires].includes(name) || wantedBy.includes(one.name),
    );

    if (started.length === 0 && !isRelease) {
      names.push(one.name);
    } else {
      tell(
        `Warning: ${one.name} was already running; to run all its jobs, run flotillactl start ${one.name}`,
      );
    }
  }

  if (names.length > 0) await client.desire({ names, desired: "launched" });
}

async function awaitResult(
  session: Session,
  verb: "load" | "start",
  candidates: readonly Candidate[],
  definitions: Definitions,
  options: StartVerbOptions,
): Promise<void> {
  const goal = desiredBy[verb];

  const isGlobal = (name: string) =>
    candidates.some((one) => one.name === name && (one.known?.isGlobal ?? one.local?.unit.fleet.isGlobal));

  for (const { name } of candidates) {
    if (isGlobal(name)) print(`Triggered global unit ${name} ${verb}`);
    else if (!options.block) print(`Triggered unit ${name} ${verb}`);
  }

  if (!options.block) return;

  const timeoutMs = timeoutMsOf(options);

  // As with fleetctl, a unit that is already in the state is checked, but not printed.
  const isAtGoal = (one: Candidate) =>
    one.known?.current === goal && !isDifferent(one) && !mayDifferInSecrets(one) && !hasFailed(one);

  const alreadyAtGoal = new Set(candidates.filter(isAtGoal).map(nameOf));
  const failedRequests: string[] = [];
  const failures = await waitForUnits(session, {
    names: candidates.map(nameOf),
    revised: candidates.map(nameOf),
    definitions,
    goal,
    timeoutMs,
    isPatient: isPatient(options),
    onReached: (name, unit) => {
      if (unit) failedRequests.push(...newFailedRequests(unit, candidates));
      if (!unit?.machine || alreadyAtGoal.has(name)) return;
      print(`Unit ${name} ${goal} on ${callOnTerminal(unit.machine)}`);
    },
  });

  if (verb === "start") {
    await tellFindings(session, candidates);
  } else {
    const replaced = candidates.filter(
      (one) => isDifferent(one) && one.known && isRestartedByRelease(one.known),
    );
    const names = replaced.map(nameOf).filter((name) => !failures.some((failure) => failure.name === name));

    failures.push(
      ...(await waitForUnits(session, { names, definitions, goal: "replaced", timeoutMs, isPatient: false })),
    );
  }

  await throwOnFailures(session, failures, timeoutMs);

  if (failedRequests.length > 0) {
    throw new FlotillaError("unit-failed", failedRequests.join("\n"), {
      hint: "the start is not repeated; see flotillactl journal for the unit that did not start",
    });
  }
}

/** A unit that was running has reached its goal even if its start fails. An earlier command has reported older failures. */
function newFailedRequests({ name, observed }: UnitView, candidates: readonly Candidate[]): string[] {
  const isKnown = (generation: number): boolean | undefined =>
    candidates
      .find((one) => one.name === name)
      ?.known?.observed.some(({ failedRequest }) => failedRequest?.generation === generation);

  return observed.flatMap(({ machine, failedRequest }) =>
    failedRequest && !isKnown(failedRequest.generation)
      ? `${name} keeps running on ${callOnTerminal(machine)}, but ${failedRequest.message}`
      : [],
  );
}

const nameOf = ({ name }: Candidate) => name;

const hasFailed = ({ known }: Candidate) =>
  known?.observed.some(({ active }) => active === "failed") ?? false;

function refuseTemplates(verb: StartVerb, candidates: readonly Candidate[]): void {
  const template = candidates.find(({ known, local }) => known?.isTemplate ?? local?.unit.isTemplate);
  if (verb === "submit" || template === undefined) return;

  throw new FlotillaError("unit-is-template", `cannot activate template ${template.name}`, {
    hint: `${verb} an instance of it: ${template.name.replace("@.", "@1.")}`,
  });
}

const notes = {
  load: `
A running unit keeps running. For a global unit, the command waits for every
machine.`,
  start: `
For a global unit, the command waits for every machine. If no machine is
eligible, it fails at once and prints the reason for each machine; use
--timeout or --block-attempts to wait instead.

With --replace, a running unit is updated and restarted once on its machine.
If the new revision fails to start, the unit is rolled back and the command
fails. With --rolling, a template is updated together with all its instances.`,
};

/** Defines submit, load or start. They differ in how far they take a unit. */
export function define(command: Command): void {
  const verb = command.name() as StartVerb;
  command.argument(
    "[unit...]",
    verb === "submit"
      ? "unit files, instances of submitted templates, or unit templates (.njk)"
      : "unit names, unit files, template instances, or unit templates (.njk)",
  );

  if (verb === "start") {
    command.option("--rolling", "with --replace: update one unit at a time, and roll all back if one fails");
  }

  addSourceOptions(command).option("--pull", "with --replace: look up every image in its registry");
  addShowValuesOption(command);
  if (verb !== "submit") addWaitOptions(command).addHelpText("after", notes[verb]);

  command.action(async (units: string[], options: StartVerbOptions, self: Command) =>
    runStartVerb(verb, units, options, await openSession(self)),
  );
}

/** The desired states in which each command may replace a unit. Only `start` replaces a running unit. */
const replaceable = {
  submit: ["inactive"],
  load: ["inactive", "loaded"],
  start: ["inactive", "loaded", "launched"],
} as const;

/** @throws FlotillaError `unit-differs`, after it has printed the differences */
function refuseDifference(different: readonly Candidate[]): void {
  for (const { name, known, local } of different) {
    if (local === undefined) continue;
    tell(`Warning: unit ${name} in the cluster differs from ${local.source}`);
    for (const line of differenceOf(local, known)) tell(line);
  }

  if (different.length > 0) throw differs(different.map(({ name }) => name));
}

/** @throws FlotillaError `unit-differs` if the cluster refused the units because it has another secret */
function refuseOtherSecrets({ units }: SubmitAnswer, candidates: readonly Candidate[]): void {
  const others = units.filter(({ outcome }) => outcome === "differs").map(({ name }) => name);
  if (others.length === 0) return;

  const secrets = candidates.flatMap(
    ({ name, local }) => (local && others.includes(name) && describeSecrets(local)) || [],
  );
  throw differs(others, secrets.length > 0 ? `the secret ${[...new Set(secrets)].join(" or ")}` : "a secret");
}

const differs = (names: readonly string[], what = "the definition"): FlotillaError =>
  new FlotillaError(
    "unit-differs",
    `nothing was changed: ${what} of ${names.join(", ")} differs from the version in the cluster`,
    {
      hint: "use --replace to update the unit",
    },
  );

/** @throws FlotillaError `unit-not-replaceable` if the command may not replace a unit in its present state */
function refuseReplacing(different: readonly Candidate[], verb: StartVerb): void {
  const states: readonly string[] = replaceable[verb];
  for (const { name, known } of different) {
    if (known !== undefined && !states.includes(known.desired)) {
      throw new FlotillaError(
        "unit-not-replaceable",
        `cannot replace unit ${name} in state ${known.desired}`,
        {
          hint: known.desired === "loaded" ? "use load --replace or start --replace" : "use start --replace",
        },
      );
    }
  }
}
