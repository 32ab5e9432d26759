import { worded } from "../../../../src/core/cluster/events.ts";
import { leading } from "../../../core/leader/leading.ts";

export const [unit, saver, restorer] = ["db.service", "db-backup.service", "db-restore.service"];

interface Setup {
  readonly name?: string;
  readonly directory?: string;
  /** Lines at the end of the service's [X-Flotilla] section. */
  readonly options?: string;
  /** The environment of the backup unit. */
  readonly environment?: string;
  /** Lines in [X-Flotilla] of the backup and restore units. */
  readonly helperOptions?: string;
  /** Further lines there, for the backup unit alone. */
  readonly backupOptions?: string;
  /** max_data_loss of the cluster file; null for none. Default: 1min. */
  readonly limit?: string | null;
  /** Whether a first backup is taken. Default: true. */
  readonly isSaved?: boolean;
}

export function unitsOf({
  name = "db",
  directory = "/var/lib/db",
  options = "",
  helperOptions = "",
  backupOptions = "",
  environment = "BACKUP_STOPPED=no",
}: Setup) {
  const oneshot = `[Service]\nType=oneshot\nExecStart=/bin/x\nEnvironment=BACKUP_DIRECTORY=${directory}\n`;
  const follows = `[X-Fleet]\nMachineOf=${name}.service\n[X-Flotilla]\nExclusive=yes\n${helperOptions}\n`;
  return {
    service: `[Unit]\nRequires=${name}-restore.service\n[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n${options}\n`,
    restore: `${oneshot}RemainAfterExit=yes\n${follows}Restore=${name}.service\n`,
    backup: `${oneshot}Environment=${environment}\n${follows}Backup=${name}.service\nBackupMaxAge=1min\n${backupOptions}`,
  };
}

/** A real leader with three fake machines. A database runs on m1's disk, and has just been backed up. */
export async function database(setup: Setup = {}) {
  const cluster = await leading("m1", "m2", "m3");
  const { requests, clock, pass, machines, home } = cluster;
  const { state } = cluster.replica;
  const backups = { succeed: () => true };

  /** The replication keys that each machine accepts. */
  const authorized: Record<string, string[]> = {};
  let keys = 0;
  const key = () => `key-${++keys}`;

  for (const [id, machine] of Object.entries(machines)) {
    const { start } = machine.link;
    machine.link.authorizeReplication = async (grants) => {
      authorized[id] = grants.flatMap((grant) => grant.keys);
    };

    machine.link.markData = async () =>
      (state.newestData.get(unit)?.machine ?? id) === id ? "kept" : "restored";

    machine.link.start = async (name) => {
      if (name !== saver) return start(name);

      const run = { startedAtMs: clock.wall(), isGood: backups.succeed() };
      machine.become(name, "activating");
      await new Promise<void>((resolve) => clock.after(300, resolve));
      machine.become(name, run.isGood ? "inactive" : "failed", run);

      return run.isGood ? "done" : "failed";
    };
  }

  const submit = async (name = "db") => {
    const { service, restore, backup } = unitsOf({ ...setup, name });
    const helpers = [
      { name: `${name}-restore.service`, text: restore },
      { name: `${name}-backup.service`, text: backup },
    ];

    await requests.submit(helpers, { desired: "loaded", replace: false }, key());
    await cluster.start({ [`${name}.service`]: service });
  };

  /** Lets an order take effect, and returns its error code or "ok". */
  const outcome = async (order: Promise<unknown> | undefined) => {
    const code = order?.then(
      () => "ok",
      (error) => error.code ?? error,
    );

    await pass(5_000);
    return code;
  };

  const save = () => outcome(machines[home(saver) ?? ""]?.link.start(saver));
  const { limit = "1min" } = setup;
  await cluster.leader.propose({ kind: "set-max-data-loss", limit });
  await submit();
  if (setup.isSaved !== false) await save();

  return {
    ...cluster,
    state,
    backups,
    authorized,
    answerBackups: (answer: typeof cluster.backup) => {
      cluster.backup = answer;
    },
    key,
    submit,
    outcome,
    save,
    move: (to: string, acceptsDataLoss = false) => outcome(requests.move(unit, to, key(), acceptsDataLoss)),
    destroy: () => outcome(requests.destroy([unit, saver, restorer], key())),
    told: (kind: string) =>
      state.events
        .map(worded)
        .filter((event) => event.kind === kind)
        .map(({ message }) => message),
    deletedOn: (id: string) => machines[id]?.done.filter((step) => step.startsWith("delete ")),
  };
}
