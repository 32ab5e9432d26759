// Which units of a cluster in the former storage format behave differently under this version, and what their owner
// can do. Each check asks the decision that the leader or `apply` will ask. The changelog also has the changes that
// depend on the user's files and scripts, which the cluster does not store.

import { isLeasedTimer } from "../core/schedule/exclusive.ts";
import type { View } from "../core/schedule/view.ts";
import { storedUnits } from "../core/schedule/wanted.ts";
import { attachedEnvironmentOf, faultsOf, withoutMark } from "../core/unit/environment-file.ts";
import { parseUnitName } from "../core/unit/name.ts";
import { isPart, type Unit } from "../core/unit/unit.ts";
import { allowedNetworks } from "../features/containers/decisions/allowed-networks.ts";
import { inTermsOf } from "../features/containers/decisions/compose/hints.ts";
import { projectOf } from "../features/containers/options/compose.ts";
import { isRecordedJob } from "../features/containers/scripts/job.ts";
import { isProtected } from "../features/datasets/decisions/data-loss.ts";
import { knownFault } from "../features/datasets/decisions/known-faults.ts";
import { maxDataLossMs, ownLimitMs } from "../features/datasets/decisions/loss-limit.ts";
import { isPinned } from "../features/datasets/decisions/placement.ts";
import { isRestored, specOf } from "../features/datasets/decisions/spec.ts";
import { describeLocalState } from "../features/datasets/decisions/state-remedies.ts";
import { replicaNetworkOf } from "../features/firewall/decisions/links.ts";
import { networksOf, routedPortsOf } from "../features/firewall/decisions/rules.ts";

/** Returns the rest of a sentence that begins with the unit's name, or nothing if the unit is not affected. */
type Check = (view: View, unit: Unit) => string | undefined;

/** The template of the proxy wrote this limit by itself, and the next `apply` removes it. */
const TEMPLATE_LIMIT = /is simply issued again\.\nMaxDataLoss=infinity\n/;

/** The services with snapshots for which the user has written no limit of their own. */
export const servicesWithoutLimit = (view: View): string[] =>
  storedUnits(view)
    .filter(({ name }) => isRestored(view, name))
    .filter(({ name, text }) => ownLimitMs(view.catalog, name) === undefined || TEMPLATE_LIMIT.test(text))
    .map(({ name }) => name);

const checkFailover: Check = (view, { name, isTemplate }) => {
  const { catalog, state } = view;
  const couldFailOver = state.machines.size > 1 && !isTemplate && !isPart(name) && !isPinned(view, name);
  if (!couldFailOver || !isProtected(view, name)) return;

  const local = describeLocalState(catalog, name);
  if (local)
    return `will not leave the machine that has ${local.directories}, even if it fails; ${local.remedy}`;
  if (ownLimitMs(catalog, name) !== undefined) return;

  if (!isRestored(view, name)) {
    return "will wait for its failed machine, because no unit restores its backup; give it Data= or a restore unit, or MaxDataLoss=infinity to start it empty";
  }

  // BackupMaxAge= used to be the limit. Without the cluster's key, bootstrap stops and names the service.
  const formerMs = catalog.get(specOf(catalog, name).backupUnit ?? "")?.flotilla.backup?.maxAgeMs ?? Infinity;
  const limitMs = maxDataLossMs(view, name);
  if (state.maxDataLoss === null || limitMs === formerMs) return;

  const rule =
    limitMs === 0
      ? "wait for its failed machine"
      : `fail over only if it loses at most ${state.maxDataLoss} of writes`;
  const former = formerMs === Infinity ? "infinity" : `${formerMs / 1000}s`;
  return `will ${rule}, as max_data_loss says; to keep its former limit, set MaxDataLoss=${former}`;
};

const checkTimer: Check = (view, { name }) =>
  isLeasedTimer(view, name)
    ? "will be exclusive, and pause without a quorum; if it may run twice, set Exclusive=no"
    : undefined;

const checkRoutedPorts: Check = (view, unit) => {
  const ports = unit.isTemplate ? [] : routedPortsOf(view, unit);
  const allowed = allowedNetworks({ ...unit, files: unit.attachments });
  if (ports.length === 0 || allowed.includes("0.0.0.0/0")) return;

  const clients = ["the cluster's machines", ...allowed].join(", ");
  return `will admit only ${clients} to its routed port ${ports.join(" and ")}; name clients that bypass the proxy in IPAddressAllow=`;
};

/** One line for the project, because all its containers are affected alike. */
const checkNetworks: Check = (view, unit) => {
  const project = projectOf(unit);
  if (unit.name !== `${project}.service`) return;

  const members = storedUnits(view).filter((one) => projectOf(one) === project);
  return members.some((one) => networksOf(view, one).length > 0)
    ? "will admit other networks and hosts only to its published ports; put containers that use each other's addresses on one network"
    : undefined;
};

const checkJob: Check = ({ catalog }, unit) => {
  if (!isRecordedJob(catalog, unit)) return;

  return unit.isOneshot
    ? "will not run again after a move, reboot or start, once it has completed; move work that every start needs into an entrypoint"
    : "will not run again after a move, reboot or start, if it exits with 0; if it must, give it restart: unless-stopped";
};

const checkReplicas: Check = (_view, unit) =>
  unit.isTemplate && replicaNetworkOf(unit) !== undefined
    ? "will get a network of its own at its next start, and the next apply may restart it; choose the time"
    : undefined;

/** A stored unit does not name its template, so the shipped ones that have changed are told by their text. */
const renderings: readonly (readonly [rendering: RegExp, change: string])[] = [
  [
    /^Description=Redis \S+ on \/(?![\s\S]*(--requirepass| --bind( (127\.[\d.]+|::1|localhost))+ --))/m,
    "will be refused by the next apply until it has a password, and then restarted; write one to NAME.password beside the unit and give it to the clients, or set password=none",
  ],
  [
    /^Description=(Sentinel for )?Redis group /m,
    "will be refused by the next apply until it has a password or is bound to loopback, and then admit only private networks, and take no writes without a replica; stop all instances, write the password to NAME.password beside the unit, name other networks in clients, and give a group of one min_replicas=0",
  ],
  [
    /^Description=PostgreSQL \S+ on \/[\s\S]* -es prepare .*\/flotilla-files\//m,
    "will be restarted by the next apply, and then take the password of postgres from its file at every start; if you have changed it with SQL, update the file",
  ],
  [
    /^Environment=PG_PASSWORD_FILE=/m,
    "will take the password of postgres from its file at every start or promotion; if you have changed it with SQL, update the file and apply it first",
  ],
  [
    /^Description=GlusterFS volume /m,
    "will run again at the next apply, and close a volume without auth.allow to public networks; name such clients with options=auth.allow=ADDRESS,...",
  ],
  [
    TEMPLATE_LIMIT,
    "will be restarted by the next apply, and then fail over only within max_data_loss; to fail over in any case, set MaxDataLoss=infinity in a drop-in",
  ],
  [
    /^(Description=(Primary role for )?DRBD resource |File=btrfs-copy\.sh$)/m,
    "will keep running, but its template is removed; see docs/reference/upgrades.md#removed-templates",
  ],
];

/** The leader renews the units that it derives, and an instance has the text of its template. */
const isOwnFile = ({ catalog }: View, { name, isTemplate }: Unit): boolean =>
  !isPart(name) && (isTemplate || !catalog.get(parseUnitName(name).template ?? ""));

const checkRendering: Check = (view, unit) =>
  isOwnFile(view, unit) ? renderings.find(([rendering]) => rendering.test(unit.text))?.[1] : undefined;

const checkBackupScript: Check = (view, unit) =>
  isOwnFile(view, unit) && knownFault(unit.text) !== undefined
    ? "has a faulty script that this version cannot repair; first run flotillactl backup upgrade with the former version"
    : undefined;

const checkMarks: Check = (view, unit) => {
  const marked = attachedEnvironmentOf(unit).find((file) => withoutMark(file) !== file);
  return marked && isOwnFile(view, unit)
    ? `will be restarted by the next apply, and then get the variable that follows the byte-order mark in ${marked.name}; choose the time`
    : undefined;
};

const checkFaults: Check = (view, unit) => {
  const applied = { ...unit, attachments: unit.attachments.map(withoutMark) };
  const faults = isOwnFile(view, unit) ? faultsOf(applied).map(({ at, message }) => `${at}: ${message}`) : [];
  return faults.length > 0
    ? `will keep running, but its next change is refused until you correct ${faults.join("; ")}`
    : undefined;
};

const checks: readonly Check[] = [
  checkFailover,
  checkTimer,
  checkRoutedPorts,
  checkNetworks,
  checkJob,
  checkReplicas,
  checkRendering,
  checkBackupScript,
  checkMarks,
  checkFaults,
];

/** `view` has the stored units, with the format and the settings that follow the upgrade. */
export const findServiceChanges = (view: View): { readonly unit: string; readonly change: string }[] =>
  storedUnits(view)
    .toSorted((a, b) => a.name.localeCompare(b.name))
    .flatMap((unit) =>
      checks
        .flatMap((check) => check(view, unit) ?? [])
        .map((change) => ({ unit: unit.name, change: inTermsOf(unit, change) })),
    );
