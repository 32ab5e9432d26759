// Backup and restore units are stored with the service, so a fault in them outlasts an upgrade of the cluster.
// `flotillactl backup upgrade` finds such units and replaces them. The leader derives those of `Data=` again. A unit that
// came from a template is corrected in its text, because the values from which it was rendered are not stored.

import type { Command } from "commander";
import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { spanIn } from "../../../cli/arguments/span.ts";
import { tellOnInterrupt } from "../../../cli/exit.ts";
import { print, printJson, requireConsent, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { selectUnits } from "../../../cli/units/selection.ts";
import { expectGoal } from "../../../cli/units/wait.ts";
import { FlotillaError } from "../../../util/error.ts";
import { isBtrfsBackup, knownFault } from "../decisions/known-faults.ts";
import { sharedKeyOf, upgradableFault, withManagedKey } from "../decisions/shared-key.ts";
import { isDerived } from "../options/data.ts";
import { btrfsScript } from "../scripts/program.ts";
import { replacementOf } from "../scripts/released-programs.ts";
import { BTRFS_SCRIPT } from "../scripts/supplied-programs.ts";
import { DEFAULT_S } from "./backup-requests.ts";
import { requestDataUpgrade } from "./data.ts";

interface UpgradeOptions {
  readonly timeout: number;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

interface Faulty {
  readonly name: string;
  readonly service: string;
  readonly text: string;
  readonly files: NonNullable<UnitView["files"]>;
  readonly fault: string;
  /** Otherwise it is a service with Data=, whose units the leader derives again. */
  readonly isExplicit: boolean;
  readonly restarts: readonly string[];
}

/** Replaces the backup and restore units that have a known fault. They keep their names, settings, passwords and snapshots. */
async function upgradeBackups(
  session: Session,
  given: readonly string[],
  options: UpgradeOptions,
): Promise<void> {
  const { client, signal } = session;
  const faulty = await findFaulty(client, given);
  if (!options.json) for (const { name, fault } of faulty) print(`${name}: ${fault}`);
  if (faulty.length === 0) tell("No backup or restore unit needs an upgrade");

  const failures = new Map<string, FlotillaError>();
  const accepted = (): Faulty[] => faulty.filter(({ service }) => !failures.has(service));

  const forEachService = async (step: typeof check): Promise<void> => {
    for (const service of new Set(accepted().map((one) => one.service))) {
      try {
        await step(
          client,
          service,
          faulty.filter((one) => one.service === service && one.isExplicit),
        );
      } catch (error) {
        if (signal.aborted || !(error instanceof FlotillaError)) throw error;
        failures.set(service, error);
        tell(`Cannot upgrade ${service}: ${error.message}${error.hint ? `; ${error.hint}` : ""}`);
      }
    }
  };

  const restarted = (): string[] => accepted().flatMap(({ restarts }) => restarts);
  await forEachService(check);
  if (restarted().length > 0) tell(`The upgrade restarts ${restarted().join(", ")}`);

  if (accepted().length > 0 && !options.dryRun) {
    await requireConsent("Upgrade these units", options.yes, signal);
    await tellOnInterrupt("the units may have been replaced", forEachService(replace));

    const wait = {
      names: restarted(),
      goal: "launched",
      timeoutMs: options.timeout * 1000,
      isPatient: true,
    } as const;

    if (wait.names.length > 0) await expectGoal(session, wait);
    reportUpgraded(accepted());
  }

  if (options.json) {
    printJson(
      faulty.map(({ name, service, fault, restarts }) => {
        const error = failures.get(service)?.message;
        return { unit: name, fault, restarts: error ? [] : restarts, error };
      }),
    );
  }

  const [first] = failures.values();
  if (first) {
    throw new FlotillaError(
      first.code,
      `the backups of ${[...failures.keys()].join(", ")} still need an upgrade`,
      {
        hint: "correct the problems above, and run flotillactl backup upgrade again",
      },
    );
  }
}

async function findFaulty(client: Client, given: readonly string[]): Promise<Faulty[]> {
  const named = given.length === 0 ? undefined : (await selectUnits(client, given)).map(({ name }) => name);
  const { units } = await client.units({ text: true });
  return units.flatMap(({ name, text = "", files = [], knownFault: reported }) => {
    if (isDerived(name)) return [];

    const [, role, service = name] = /^(Backup|Restore)=(\S+)/m.exec(text) ?? [];
    const fault = role ? upgradableFault(text) : reported;
    const isMeant = named?.some((other) => other === name || other === service) ?? true;
    if (!fault || !isMeant) return [];

    const restarts =
      role !== "Backup" && units.some((unit) => unit.name === service && unit.desired === "launched");

    return {
      name,
      service,
      text,
      files,
      fault,
      isExplicit: role !== undefined,
      restarts: restarts ? [service] : [],
    };
  });
}

/** Rejects if `replace` would be refused. */
async function check(client: Client, service: string, explicit: readonly Faulty[]): Promise<void> {
  if (explicit.length > 0) {
    await client.call("POST /v1/units/check", { body: { units: explicit.map(upgrade) } });
    return;
  }

  const { warnings } = await requestDataUpgrade(client, service, { dryRun: true });
  for (const warning of warnings) tell(`Warning: ${service}: ${warning}`);
}

async function replace(client: Client, service: string, explicit: readonly Faulty[]): Promise<void> {
  if (explicit.length === 0) await requestDataUpgrade(client, service, { intoPool: false });
  else await client.submit({ units: explicit.map(upgrade), replace: true });
}

function reportUpgraded(upgraded: readonly Faulty[]): void {
  if (upgraded.length === 0) return;

  const advice = ". If you keep these units as files, update them: flotillactl cat UNIT >UNIT";
  tell(
    `Upgraded ${upgraded.map(({ name }) => name).join(", ")}${upgraded.some(({ isExplicit }) => isExplicit) ? advice : ""}`,
  );

  for (const key of new Set(upgraded.flatMap(({ text }) => sharedKeyOf(text) ?? []))) {
    tell(
      `These units no longer use ${key}. If no other unit does, remove it from authorized_keys on every machine.`,
    );
  }
}

function upgrade({ name, service, text: stored, files }: Faulty) {
  const text = knownFault(stored) && isBtrfsBackup(stored) ? withServiceName(stored, service) : stored;
  const plainFiles = files.flatMap(({ kind, name, text = "", isSecret }) =>
    isSecret ? [] : { kind, name, text },
  );

  // Only the present btrfs-copy.sh pauses the service and works with a managed key. The leader supplies it in place of
  // a script that it recognizes.
  const script = plainFiles.find((file) => file.name === BTRFS_SCRIPT)?.text;
  const hasOwnScript = script !== undefined && script !== btrfsScript() && !replacementOf(script);
  if (knownFault(text) || hasOwnScript) {
    throw new FlotillaError(
      "backup-edited",
      `${name} has a script of its own, which cannot be replaced automatically`,
      {
        hint: hasOwnScript
          ? "convert the service to Data= (docs/reference/upgrades.md#removed-templates)"
          : "render the unit again from its template, reapply any edits, and load it with --replace",
      },
    );
  }

  const key = sharedKeyOf(text);
  return { name, text: key ? withManagedKey(text, key) : text, files: plainFiles, secretsOf: name };
}

/** btrfs-copy.sh needs the name of the service to pause it. */
const withServiceName = (text: string, service: string): string =>
  text.replace(
    /^Environment=BACKUP_SCRIPT=.*\n/m,
    (line) => `${line}Environment=BACKUP_TAG=${service.replace(/\.service$/, "").replaceAll("%", "%%")}\n`,
  );

export function addUpgrade(backup: Command): void {
  backup
    .command("upgrade")
    .argument("[unit...]", "services, or their backup and restore units (default: all)")
    .description(
      "fix known defects in backup and restore units from an earlier release; data and snapshots are kept",
    )
    .option("--dry-run", "list and check the affected units without changing them")
    .option("-y, --yes", "do not ask for confirmation")
    .option("--timeout <seconds>", "how long to wait for restarted services", spanIn("seconds", 1), DEFAULT_S)
    .option("--json", "print the result as JSON")
    .action(async (given: string[], options: UpgradeOptions, self: Command) =>
      upgradeBackups(await openSession(self), given, options),
    );
}
