// fleet's objects as schemas, for checks and for /v1/openapi.json.

import { z } from "zod";
import { desiredState } from "../../../api/contract/unit.ts";

const fleetOption = z.object({ name: z.string(), section: z.string(), value: z.string().default("") });

export const fleetUnit = z.object({
  currentState: desiredState,
  desiredState,
  machineID: z.string().optional(),
  name: z.string(),
  options: z.array(fleetOption),
});

const nextPageToken = z.string().optional();
export const fleetUnitPage = z.object({ units: z.array(fleetUnit), nextPageToken });

export const fleetState = z.object({
  hash: z.string(),
  machineID: z.string(),
  name: z.string(),
  systemdActiveState: z.string(),
  systemdLoadState: z.string(),
  systemdSubState: z.string(),
});

export const fleetStatePage = z.object({ states: z.array(fleetState), nextPageToken });

export const fleetMachine = z.object({
  id: z.string(),
  metadata: z.record(z.string(), z.string()),
  primaryIP: z.string(),
});

export const fleetMachinePage = z.object({ machines: z.array(fleetMachine), nextPageToken });
export const fleetPageQuery = z.object({ nextPageToken: z.string().optional() });

export const fleetStateQuery = fleetPageQuery.extend({
  machineID: z.string().optional(),
  unitName: z.string().optional(),
});

/** A unit in a request. Keys are in lower case, as `foldKeys` makes them. */
export const fleetUnitRequest = z.object({
  name: z.string().default(""),
  desiredstate: z.string().default(""),
  options: z.array(fleetOption).default([]),
});

export const fleetDiscovery = z.looseObject({ kind: z.literal("discovery#restDescription") });

/** An object with its keys in lower case: Go, and so fleet, does not distinguish `Value` and `value`. */
export function foldKeys(given: unknown): unknown {
  if (typeof given !== "object" || given === null || Array.isArray(given)) return given;
  return Object.fromEntries(Object.entries(given).map(([key, value]) => [key.toLowerCase(), value]));
}
