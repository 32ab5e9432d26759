import type { Command } from "commander";
import type { UnitView } from "../../api/contract/unit.ts";
import { atLeast } from "../../cli/arguments/change-options.ts";
import { tellOnInterrupt } from "../../cli/exit.ts";
import { print, printJson, requireConsent, tell } from "../../cli/output/terminal.ts";
import { openSession, type Session } from "../../cli/session.ts";
import { selectUnits } from "../../cli/units/selection.ts";
import { expectGoal } from "../../cli/units/wait.ts";
import { DEFAULT_S } from "../../features/datasets/commands/backup.ts";
import { requestDataUpgrade } from "../../features/datasets/commands/data.ts";
import { isDerived } from "../../features/datasets/options/data.ts";
import { FlotillaError } from "../../util/error.ts";
import { isBtrfsBackup, knownFault, upgradableFault } from "../known-faults.ts";
import { sharedKeyOf, withManagedKey } from "../shared-key.ts";

interface UpgradeOptions {
  readonly timeout: number;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

/** Replaces the backup and restore units that have a known fault. They keep their names, settings, passwords and snapshots. */
async function upgradeBackups(
  session: Session,
  given: readonly string[],
  options: UpgradeOptions,
): Promise<void> {
  const { client, signal } = session;
  const named = given.length === 0 ? undefined : (await selectUnits(client, given)).map(({ name }) => name);
  const { units } = await client.units({ text: true });
  const faulty = units.flatMap(({ name, text = "", files = [], knownFault: reported }) => {
    if (isDerived(name)) return [];
    // Without a role, it is a service with Data=, whose units the leader derives again.
    const [, role, service = name] = /^(Backup|Restore)=(\S+)/m.exec(text) ?? [];
    const fault = role ? upgradableFault(text) : reported;
    const isMeant = named?.some((other) => other === name || other === service) ?? true;
    const restarts =
      role !== "Backup" && units.some((unit) => unit.name === service && unit.desired === "launched");
    return fault && isMeant ? [{ name, text, files, fault, role, restarts: restarts ? [service] : [] }] : [];
  });
  if (!options.json) for (const { name, fault } of faulty) print(`${name}: ${fault}`);
  const upgraded = await Promise.all(faulty.filter(({ role }) => role).map(upgrade));
  const names = faulty.flatMap(({ restarts }) => restarts);
  if (faulty.length === 0) tell("No backup or restore unit needs an upgrade");
  if (names.length > 0) tell(`The upgrade restarts ${names.join(", ")}`);
  if (faulty.length > 0 && !options.dryRun) {
    await requireConsent("Upgrade these units", options.yes, signal);
    const replace = async (): Promise<void> => {
      if (upgraded.length > 0) await client.submit({ units: upgraded, replace: true });
      for (const { name, role } of faulty)
        if (!role) await requestDataUpgrade(client, name, { intoPool: false });
    };
    await tellOnInterrupt("the units may have been replaced", replace());
    const timeoutMs = options.timeout * 1000;
    const wait = { names, goal: "launched", timeoutMs, isPatient: true } as const;
    if (names.length > 0) await expectGoal(session, wait);
    const advice = ". If you keep these units as files, update them: flotillactl cat UNIT >UNIT";
    tell(`Upgraded${upgraded.length > 0 ? advice : ""}`);
    for (const key of new Set(faulty.flatMap(({ text }) => sharedKeyOf(text) ?? [])))
      tell(
        `These units no longer use ${key}. If no other unit does, remove it from authorized_keys on every machine.`,
      );
  }
  if (options.json) printJson(faulty.map(({ name, fault, restarts }) => ({ unit: name, fault, restarts })));
}

interface Faulty {
  readonly name: string;
  readonly text: string;
  readonly files: NonNullable<UnitView["files"]>;
}

async function upgrade({ name, text: old, files }: Faulty) {
  // The template engine is slow to load, and every backup command loads this file.
  const { upgradeBackupUnit, upgradeBtrfsScript } = await import("./backup-rendering.ts");
  const text = knownFault(old) ? await upgradeBackupUnit(old) : old;
  if (text === undefined || knownFault(text) !== undefined) return refuseEdited(name);
  const key = sharedKeyOf(text);
  if (key === undefined && !isBtrfsBackup(text)) return { name, text };
  // Only the current btrfs-copy.sh pauses the service, and works with a managed key.
  const renew = async ({ kind, name: file, text = "" }: Faulty["files"][number]) => ({
    kind,
    name: file,
    text: file === "btrfs-copy.sh" ? ((await upgradeBtrfsScript(text)) ?? refuseEdited(name)) : text,
  });
  const renewed = await Promise.all(files.filter(({ isSecret }) => !isSecret).map(renew));
  return { name, text: key ? withManagedKey(text, key) : text, files: renewed, secretsOf: name };
}

function refuseEdited(name: string): never {
  throw new FlotillaError(
    "backup-edited",
    `${name} or its hook was edited, and cannot be upgraded automatically: nothing was changed`,
    {
      hint: "render the unit again, reapply your edits, and load it with --replace; or specify only the other units",
    },
  );
}

export function define(backup: Command): void {
  backup
    .command("upgrade")
    .argument("[unit...]", "services, or their backup and restore units (default: all)")
    .description(
      "fix known defects in backup and restore units from an earlier release; data and snapshots are kept",
    )
    .option("--dry-run", "list the affected units without changing them")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--timeout <seconds>", "how long to wait for restarted services", atLeast(1), DEFAULT_S)
    .option("--json", "print the result as JSON")
    .action(async (given: string[], options: UpgradeOptions, self: Command) =>
      upgradeBackups(await openSession(self), given, options),
    );
}
