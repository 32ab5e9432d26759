// A container reaches another machine with the address of its own machine, but a service on the same machine with an address of
// its bridge. A service that admits its machine's address must admit those bridges too, or a failover would lock containers out.

import { type BlockList, isIP } from "node:net";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { unitDirectory } from "../../../core/lease/paths.ts";
import type { View } from "../../../core/schedule/view.ts";
import { wholeText } from "../../../core/unit/attachment.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { familyOf, listOf } from "../../../util/networks.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { allowedNetworks, type Definition } from "../decisions/allowed-networks.ts";
import { type AddedSteps, dropInOf } from "./added-steps.ts";

/** The names that Podman and Docker give their bridges. bash reads this expression too. */
export const containerBridge = /^((cni-)?podman[0-9]+|docker0|br-[0-9a-f]{12})$/;

const NAME = "bridges";
const DROP_IN = dropInOf(NAME);
const WATCHER = "flotilla-bridges.service";

/** The text of a file on a machine, without the subnets that the machine itself has appended. */
export const withoutSubnets = (path: string, text: string): string =>
  path.endsWith(`/${DROP_IN}`) ? text.replace(/^IPAddressAllow=.*\n/gm, "") : text;

const allowedBy = (definition: Definition): BlockList => listOf(allowedNetworks(definition));

/** Those of these IP addresses that a unit's IPAddressAllow= does not list. */
export function unlistedAmong({ name, text, attachments }: Unit, addresses: readonly string[]): string[] {
  const allowed = allowedBy({ name, text, files: attachments });
  return addresses.filter((address) => isIP(address) && !allowed.check(address, familyOf(address)));
}

/** An address in the default network of Podman, and one in that of Docker. */
const defaultBridges = ["10.88.0.1", "172.17.0.1"];

/** Admits the machine's container bridges to a service with a Port= that admits the machine, but not them. */
export function bridgeAdmission(
  { state, catalog }: View,
  record: UnitRecord,
  machine: string,
): AddedSteps | undefined {
  const { name, text, files = [] } = record;
  const address = state.machines.get(machine)?.address ?? "";
  if (!catalog.get(name)?.flotilla.ports.length || !isIP(address)) return undefined;
  if (!wholeText(text, files).includes("IPAddressAllow")) return undefined;

  const allowed = allowedBy(record);
  if (!allowed.check(address, familyOf(address)) || defaultBridges.every((one) => allowed.check(one))) {
    return undefined;
  }

  const values = { BRIDGE: containerBridge.source, UNITS: unitDirectory, DROP_IN, WATCHER };
  return {
    name: NAME,
    script: shellScript("features/containers/scripts/bridges.sh", values),
    lines: (path) => [`ExecStartPost=-+/bin/bash ${path} start`],
  };
}
