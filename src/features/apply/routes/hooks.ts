// The endpoints with which `apply` and `diff` look before they act. They predict the result of a submission or of a
// whole sequence of requests, and they find drift: files on a machine that differ from what the leader installed.
// ../requests.ts makes the predictions.

import pLimit from "p-limit";
import { z } from "zod";
import { machineRef, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { desiredState, submitAnswer, submitOutcome, submitRequest } from "../../../api/contract/unit.ts";
import type { RouteHooks } from "../../../api/hooks.ts";
import { confirmed, type Leading, refer, revisionOf } from "../../../api/routes/leading.ts";
import type { ConnectOptionsOf } from "../../../api/routes/machine-requests.ts";
import { withFileWarnings } from "../../../api/routes/unit.ts";
import { route } from "../../../api/server/route.ts";
import { includes, type Role } from "../../../core/cluster/credentials.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { GivenUnit } from "../../../core/leader/requests/given-unit.ts";
import { reinstall } from "../../../core/leader/requests/missing-files.ts";
import { verifyInParts } from "../../../core/leader/requests/verification.ts";
import { overSsh } from "../../../core/machine/ssh/ssh.ts";
import { plan } from "../../../core/reconcile/plan.ts";
import { pushedFilesOf, type Wanted, wantedOn } from "../../../core/reconcile/wanted.ts";
import { describeError } from "../../../util/error.ts";
import { missingArtifacts } from "../../artifacts/requests.ts";
import { withoutSubnets } from "../../containers/scripts/bridges.ts";
import { withReplicationKey } from "../../datasets/decisions/replication.ts";
import { findDrift, surveyedUnit } from "../decisions/drift.ts";
import { checkUnits, dryRun } from "../requests.ts";
import { type SurveyedUnit, surveyUnits, type UnitSurvey } from "../scripts.ts";
import { admissionRoutes, aroundChange } from "./admission.ts";
import { renderingRoutes } from "./renderings.ts";

export const checkRequest = submitRequest.pick({ units: true });

const checkAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({
      name: z.string(),
      outcome: submitOutcome.describe("the outcome of submitting the unit with `replace`"),
      leaves: z.string().optional().describe("why the unit would have to move to another machine"),
      isLive: z.boolean().optional().describe("the new settings take effect without a restart"),
      isReload: z.boolean().optional().describe("the new files take effect through ExecReload="),
    }),
  ),
});

export type CheckAnswer = Of<typeof checkAnswer>;

const plannedRequest = z.strictObject({
  action: z
    .enum(["submit", "roll", "destroy", ...desiredState.options])
    .describe(
      "submit the units with `replace`, roll them out, destroy them, or give them this desired state",
    ),
  names: z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX),
});

const dryRunRequest = z.strictObject({
  units: z
    .array(submitRequest.shape.units.element)
    .max(UNITS_PER_REQUEST_MAX)
    .describe("the definitions that the requests submit or roll out"),
  requests: z.array(plannedRequest).max(10 * UNITS_PER_REQUEST_MAX),
});

const dryRunAnswer = submitAnswer.extend({
  missingArtifacts: z
    .array(z.string())
    .describe("the checksums of the artifacts that have to be uploaded first"),
});

export type PlannedRequest = Of<typeof plannedRequest>;
export type DryRunRequest = Of<typeof dryRunRequest>;

export const checkRoutes = [
  route("POST /v1/units/check", "read", {
    summary: "Check the effect of submitting these units, without changing anything",
    isKeyless: true,
    body: checkRequest,
    answer: checkAnswer,
    handle: async (call) => {
      const units = await admit(call, call.body.units);
      return { ...revisionOf(call.leading), units: await checkUnits(call.leading.leader, units) };
    },
  }),
  route("POST /v1/dry-run", "read", {
    summary: "Check a sequence of requests for warnings and refusals, without changing anything",
    isKeyless: true,
    body: dryRunRequest,
    answer: dryRunAnswer,
    handle: async (call) => {
      const { leading, body } = call;
      const given = await admit(call, body.units);
      const units = await dryRun(leading.requests, given, body.requests);

      return {
        ...revisionOf(leading),
        units: withFileWarnings(units, await verifyInParts(leading.leader, given)),
        missingArtifacts: await missingArtifacts(leading.leader, given),
      };
    },
  }),
];

/** Restricts the check to what the caller is allowed to learn. */
async function admit(
  { leading, role }: { readonly leading: Leading; readonly role: Role },
  units: readonly GivenUnit[],
): Promise<readonly GivenUnit[]> {
  await confirmed(leading);
  return includes(role, "operate") ? units : units.map(withKnownSecrets(leading));
}

/** Replaces the submitted secrets by the stored ones, so that a reader cannot guess secrets. */
const withKnownSecrets =
  ({ leader: { view } }: Leading) =>
  (unit: GivenUnit): GivenUnit => {
    const secrets = (view.state.units.get(unit.name)?.files ?? []).filter(({ isSecret }) => isSecret);
    const files = unit.files?.map(
      (file) => secrets.find(({ kind, name }) => kind === file.kind && name === file.name) ?? file,
    );
    return { ...unit, files };
  };

/** Each login costs the leader some 30 ms of CPU. */
const MACHINES_AT_ONCE = 4;

type SurveyUnits = (machine: MachineRecord, units: readonly SurveyedUnit[]) => Promise<UnitSurvey>;

/** Checks every machine for drift. */
async function driftIn(
  leader: Leader,
  survey: SurveyUnits,
): Promise<Pick<DriftAnswer, "drifts" | "unreached">> {
  const inTurn = pLimit(MACHINES_AT_ONCE);
  const machines = [...leader.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  const found = await Promise.all(
    machines.map((machine) =>
      inTurn(async () => {
        const isReady = leader.controllers.get(machine.id)?.phase === "ready";
        try {
          if (!isReady) {
            throw new Error(leader.controllers.get(machine.id)?.problem ?? "the machine is not connected");
          }

          return { drifts: await driftOn(leader, machine, survey), unreached: [] };
        } catch (error) {
          return { drifts: [], unreached: [{ machine: refer(machine), problem: describeError(error) }] };
        }
      }),
    ),
  );

  return {
    drifts: found.flatMap(({ drifts }) => drifts),
    unreached: found.flatMap(({ unreached }) => unreached),
  };
}

async function driftOn(
  leader: Leader,
  machine: MachineRecord,
  survey: SurveyUnits,
): Promise<DriftAnswer["drifts"]> {
  const before = settledOn(leader, machine.id);
  if (before.size === 0) return [];

  const found = await survey(
    machine,
    [...before].map(([name, wanted]) => surveyedUnit(name, wanted)),
  );

  // A concurrent change by the cluster is not drift.
  const after = settledOn(leader, machine.id);

  const isSame = (name: string, { generation, text }: Present) =>
    after.get(name)?.generation === generation && after.get(name)?.text === text;

  return [...before].flatMap(([name, wanted]) => {
    if (!isSame(name, wanted)) return [];

    const record = leader.view.state.units.get(name);
    const keyed = record && withReplicationKey(leader.view, record);
    const files = keyed?.files?.filter(({ isSecret }) => isSecret) ?? [];
    const secrets = new Set(pushedFilesOf({ name, files }).map(({ path }) => path));
    const texts = new Map([...found.files].map(([path, text]) => [path, withoutSubnets(path, text)]));

    return findDrift(name, wanted, { ...found, files: texts }, secrets).map(
      ({ path, pushed, found, ...drift }) => ({
        unit: name,
        machine: refer(machine),
        ...drift,
        ...(path === undefined ? {} : { path }),
        ...(pushed === undefined ? {} : { pushed }),
        ...(found === undefined ? {} : { found }),
      }),
    );
  });
}

type Present = Exclude<Wanted, { kind: "absent" }>;

/** The units on a machine that are in their desired state, as far as the leader knows. */
function settledOn({ view, controllers }: Leader, machine: string): ReadonlyMap<string, Present> {
  const units = controllers.get(machine)?.units;
  const settled = new Map<string, Present>();
  for (const name of units?.units() ?? []) {
    const wanted = wantedOn(view, machine, name);
    const seen = units?.of(name);
    if (wanted.kind === "absent" || seen === undefined || seen.isStarting) continue;

    if (plan(wanted, seen, () => true).steps.length === 0) settled.set(name, wanted);
  }

  return settled;
}

/** Makes the leader reinstall modified files. Local additions on the machine are kept. */
function pushAgain({ controllers }: Pick<Leader, "controllers">, drifts: DriftAnswer["drifts"]): void {
  for (const { unit, machine, kind } of drifts) {
    if (kind !== "file" && kind !== "not-loaded") continue;

    const controller = controllers.get(machine.id);
    if (controller) reinstall(controller, unit);
  }
}

const driftAnswer = z.strictObject({
  revision,
  drifts: z
    .array(
      z.strictObject({
        unit: z.string(),
        machine: machineRef,
        kind: z
          .enum(["file", "override", "masked", "not-loaded", "stopped", "started"])
          .describe(
            "`file`: an installed file was modified or removed; `override`: a local file overrides the unit; `masked`: the unit is masked; `not-loaded`: systemd has not reloaded the files; `stopped`, `started`: the unit changed state outside the cluster's control",
          ),
        path: z.string().optional().describe("the affected file"),
        message: z.string(),
        pushed: z.string().optional().describe("the text that the cluster installed; absent for a secret"),
        found: z.string().optional().describe("the text found on the machine; absent for a secret"),
      }),
    )
    .describe("differences between the machines and the cluster state"),
  unreached: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("machines that could not be checked"),
});

const repairRequest = z.strictObject({
  names: z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX),
});

export type DriftAnswer = Of<typeof driftAnswer>;

const driftRoutes = [
  route("GET /v1/drift", "operate", {
    summary: "Compare the machines with the cluster state",
    answer: driftAnswer,
    handle: async ({ leading }) => {
      const { leader, machineRequests } = leading;
      return { ...revisionOf(leading), ...(await driftIn(leader, machineRequests.survey)) };
    },
  }),
  route("POST /v1/drift", "operate", {
    summary: "Reinstall the modified files of these units, and return the drift that was found",
    body: repairRequest,
    answer: driftAnswer,
    handle: async ({ leading, body }) => {
      await confirmed(leading);
      const { leader, machineRequests } = leading;
      const { drifts, unreached } = await driftIn(leader, machineRequests.survey);
      const meant = drifts.filter(({ unit }) => body.names.includes(unit));

      pushAgain(leader, meant);
      return { ...revisionOf(leading), drifts: meant, unreached };
    },
  }),
];

const routes = [...checkRoutes, ...driftRoutes, ...admissionRoutes, ...renderingRoutes];

const machineRequests = (to: ConnectOptionsOf) => ({
  /** Reads the actual state of units on the machine. */
  survey: (machine: MachineRecord, units: readonly SurveyedUnit[]) =>
    overSsh(to(machine), (connection) => surveyUnits(connection, units)),
});

export const hooks: RouteHooks = { routes, machineRequests, aroundChange };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly apply: typeof routes;
  }
}

declare module "../../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}
