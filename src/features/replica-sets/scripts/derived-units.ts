import { createHash } from "node:crypto";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory } from "../../../core/lease/paths.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitWith } from "../../../core/unit/submission.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { addressUnitsFor } from "../../addresses/scripts/address-unit.ts";
import { type DataOptions, derivedNames } from "../../datasets/options/data.ts";
import { backupText, environment, timerText, toRepository } from "../../datasets/scripts/derived-units.ts";
import { programScripts } from "../../datasets/scripts/program.ts";
import { builtInHook, primaryUnitOf, singleServiceOf } from "../options/primary.ts";

/** The units that run beside the primary of an instance's replica set: the primary unit first, then its addresses and backups. */
export function primaryUnitsFor({ flotilla, attachments }: Unit): Unit[] {
  if (!flotilla.primary) return [];
  const { template, addresses, data } = flotilla.primary;
  const backups = backupUnitsOfPrimary(template, data, attachments);
  const hook = attachments.filter(({ name }) => name === flotilla.addressHook);
  const lines = [
    `# Derived by Flotilla from PrimaryHook= of ${template}: change its instances.`,
    "[Unit]",
    `Description=Primary of ${template}`,
    ...(backups.length > 0 ? [`Requires=${derivedNames(singleServiceOf(template)).timer}`] : []),
    "\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true",
    "\n[X-Flotilla]\nExclusive=yes",
    ...(flotilla.failoverDelayS === undefined ? [] : [`FailoverDelay=${flotilla.failoverDelayS}s`]),
    ...addresses.map(({ ip, prefixLength, card = "" }) => `Address=${ip}/${prefixLength} ${card}`.trimEnd()),
    ...hook.map(({ name }) => `AddressHook=${name}`),
  ];
  const primary = parseUnitWith(primaryUnitOf(template), `${lines.join("\n")}\n`, hook);
  return [primary, ...addressUnitsFor(primary), ...backups];
}

/** The backup unit and timer that run beside the primary of a replica set; none without a repository. */
function backupUnitsOfPrimary(template: string, declared: DataOptions, files: Unit["attachments"]): Unit[] {
  if (declared.secret === undefined) return [];
  const data = {
    ...declared,
    kind: declared.kind === "postgresql" ? "postgresql-replicated" : declared.kind,
  };
  const [service, secret] = [singleServiceOf(template), files.filter(({ name }) => name === data.secret)];
  const store = toRepository(service, data, secret, "backup");
  const backup = `${environment({ RESTORE_AFTER: data.hooks.restore, RESTORE_VERIFY: "yes" })}\n${store.backup}`;
  const text = backupText(primaryUnitOf(template), template, data, data.intervalMs, { ...store, backup });
  const names = derivedNames(service);
  return [
    parseUnitWith(names.backup, text, secret),
    parseUnitWith(names.timer, timerText(template, 3, data.intervalMs), []),
  ];
}

const HOOK_FILE = "primary-hook.sh";

const HOOK_PARTS = [
  "state",
  "process",
  "settings",
  "logical",
  "report",
  "databases",
  "unlogged",
  "rebuild",
  "serve",
  "hook",
];

let builtIn: { readonly text: string; readonly version: number } | undefined;

/** The script of the built-in hook, and a number that changes with it. */
export function builtInHookScript(): NonNullable<typeof builtIn> {
  if (builtIn) return builtIn;
  const parts = HOOK_PARTS.map((part) => shellScript(`features/replica-sets/scripts/postgresql/${part}.sh`));
  const text = [...programScripts("postgresql-start"), ...parts].join("\n");
  builtIn = { text, version: createHash("sha256").update(text).digest().readUInt32BE() };
  return builtIn;
}

/** Adds the built-in hook to the files of an instance that uses it. It is not stored, so a new release updates it. */
export function withBuiltInHook({ catalog }: View, record: UnitRecord): UnitRecord {
  if (catalog.get(record.name)?.flotilla.primary?.hook !== builtInHook) return record;
  const { text, version } = builtInHookScript();
  const file = { kind: "file", name: HOOK_FILE, text, mode: 0o600, isSecret: false } as const;
  // Files are pushed again only when their version differs from that on the machine.
  const filesVersion = (record.filesVersion ?? 0) + version;
  return { ...record, files: [...(record.files ?? []), file], filesVersion };
}

/** The shell command to which the cluster appends a verb and its arguments. */
export const hookCommandOf = (unit: string, hook: string): string =>
  hook === builtInHook ? `exec bash ${filesDirectory}/${unit}/${HOOK_FILE}` : hook;
