// The endpoints with which `apply` reads the units of packages, and with which units go back to their machines.

import { z } from "zod";
import { machineRef, type Of, revision, unitName } from "../../api/contract/common.ts";
import type { RouteHooks } from "../../api/hooks.ts";
import { confirmed, type Leading, machineRefOf, refer, revisionOf } from "../../api/routes/leading.ts";
import type { ConnectOptionsOf } from "../../api/routes/machine-requests.ts";
import { route } from "../../api/server/route.ts";
import type { Enrolment } from "../../core/cluster/state.ts";
import { overSsh } from "../../core/machine/ssh/ssh.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { linkTo } from "../datasets/controller/link.ts";
import { untilConnected } from "../datasets/controller/storage-questions.ts";
import { isAdopted } from "./decisions.ts";
import { installStaged, planHandBack, stageAndDestroy } from "./requests.ts";
import { readPackagedUnits } from "./scripts/hooks.ts";

/** With the limit of the script, the leader still responds within the 30 s that a client waits. */
const CONNECT_LIMIT_MS = 8_000;

const names = z.array(unitName).min(1).max(100);

const packagedUnit = z.strictObject({
  name: unitName,
  aliasOf: z.string().optional().describe("the unit's real name, if this one is an alias"),
  text: z.string().describe("empty for an alias, and for a unit that runs without a package"),
  package: z.string().describe("empty if unknown"),
  isRunning: z.boolean().describe("it runs from the package's file, and not from the cluster's"),
  isEnabled: z.boolean(),
  dropIns: z
    .array(z.strictObject({ path: z.string(), text: z.string() }))
    .describe("in the order of rising priority"),
  settings: z.record(z.string(), z.string()).describe("checksums of the package's configuration, by path"),
  companions: z.array(z.string()).describe("the units that it triggers, and those in use that trigger it"),
});

const machineWithPackages = z.strictObject({
  machine: machineRef,
  metadata: z.record(z.string(), z.string()),
  isWitness: z.boolean(),
  units: z.array(packagedUnit).describe("a unit that no package provides is left out, unless it runs"),
  problem: z.string().optional().describe("why the machine could not be read"),
});

export type PackagedUnit = Of<typeof packagedUnit>;
export type MachineWithPackages = Of<typeof machineWithPackages>;

const share = z.strictObject({
  machine: z.string().describe("the machine's ID"),
  names,
  launched: z.array(unitName).describe("the units that the machine starts"),
});

const routes = [
  route("POST /v1/packaged-units", "operate", {
    summary: "Read the units of these names from the packages of every machine",
    isKeyless: true,
    body: z.strictObject({ names }),
    answer: z.strictObject({ revision, machines: z.array(machineWithPackages) }),
    handle: async ({ leading, body }) => {
      const { leader } = leading;
      const all = () => [...leader.view.state.machines.values()];
      await untilConnected(leader, all, leader.clock.now() + CONNECT_LIMIT_MS);

      const machines = all().map(async (machine) => {
        const known = { machine: refer(machine), metadata: machine.metadata, isWitness: !!machine.isWitness };
        try {
          return { ...known, units: await linkTo(leader, machine.id).readPackagedUnits(body.names) };
        } catch (error) {
          return { ...known, units: [], problem: describeError(error) };
        }
      });

      return { ...revisionOf(leading), machines: await Promise.all(machines) };
    },
  }),
  route("POST /v1/hand-back/check", "operate", {
    summary: "Check which machines would get these units and their groups, without changing anything",
    isKeyless: true,
    body: z.strictObject({ names }),
    answer: z.strictObject({ revision, shares: z.array(share) }),
    handle: async ({ leading, body }) => ({
      ...revisionOf(leading),
      shares: await planHandBack(leading.leader, body.names),
    }),
  }),
  route("POST /v1/hand-back", "operate", {
    summary: "Destroy stopped units, and leave them to their machines with their data",
    body: z.strictObject({
      names,
      shares: z.array(share).describe("as from the check; empty to finish a request that was interrupted"),
      isUndo: z.boolean().default(false).describe("return adopted units to their state before the adoption"),
    }),
    answer: z.strictObject({
      revision,
      kept: z.array(z.strictObject({ machine: machineRef, names: z.array(unitName) })),
    }),
    handle: async ({ leading, body, key, signal }) => {
      const { leader, requests } = leading;
      const isKnown = (name: string): boolean => leader.view.state.units.has(name);
      await confirmed(leading);

      if (body.shares.length > 0 && body.names.some(isKnown)) {
        await stageAndDestroy(requests, body.shares, body.isUndo ? "undo" : "stage", key);
      }

      const remaining = body.names.find(isKnown);
      if (remaining) throw new FlotillaError("request-invalid", `${remaining} is missing from shares`);

      const kept = await installStaged(leader, body.names, signal);
      return {
        ...revisionOf(leading),
        kept: kept.map(({ machine, names }) => ({ machine: machineRefOf(leading, machine), names })),
      };
    },
  }),
];

const machineRequests = (to: ConnectOptionsOf) => ({
  /** For a machine that the leader is not connected to. */
  readPackagedUnits: (machine: Enrolment, names: readonly string[]) =>
    overSsh(to(machine), (connection) => readPackagedUnits(connection, names)),
});

/** The cluster would stop an adopted service on a new machine, where it may serve another purpose. */
async function checkEnrolment(
  { leader: { view }, machineRequests }: Leading,
  machine: Enrolment,
): Promise<void> {
  const adopted = [...view.state.units.keys()].filter((name) => isAdopted(view, name));
  const copies = adopted.length === 0 ? [] : await machineRequests.readPackagedUnits(machine, adopted);
  const running = copies.filter(({ isRunning }) => isRunning).map(({ name }) => name);
  if (running.length === 0) return;

  throw new FlotillaError(
    "unit-name-reserved",
    `the machine runs ${running.join(", ")}, which the cluster has adopted and would stop there`,
    {
      at: machine.address,
      hint: `if nothing needs it there, run systemctl stop ${running.join(" ")} on that machine, and add it again`,
    },
  );
}

export const hooks: RouteHooks = { routes, machineRequests, checkEnrolment };

declare module "../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}

declare module "../../api/hooks.ts" {
  interface RouteLists {
    readonly adoption: typeof routes;
  }
}
