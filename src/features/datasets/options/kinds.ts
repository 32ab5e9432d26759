// A database's files can be copied consistently only with its help. DataKind= says which kind of data a directory has,
// and this file is the table of those kinds.

/**
 * A way to take a consistent snapshot of a data directory. To add one, add a row to `dataKinds` and a script in
 * ../scripts/kinds that defines those of the functions KIND_before, KIND_after, KIND_stopped, KIND_excluded, KIND_inspect,
 * KIND_restore and KIND_verify that it needs. A hyphen in KIND is written as an underscore.
 */
export interface DataKind {
  /** The scripts in ../scripts that define its functions, without the suffix. */
  readonly scripts: readonly string[];
  /** Added to its name in the manual. */
  readonly note?: string;
  /** DataKind= does not accept it; only templates use it. */
  readonly isInternal?: true;
  /** A further script for the backup units of Data=. Templates embed `scripts`, so an addition there would restart services. */
  readonly suppliedScript?: string;
  /** The kind whose snapshots have the same form, so that either can be restored into the other. */
  readonly sameFormAs?: string;
  readonly hasPointInTimeRecovery?: true;
}

export const dataKinds: ReadonlyMap<string, DataKind> = new Map(
  Object.entries<DataKind>({
    files: { scripts: [], note: "the default; any files, including SQLite databases" },
    redis: { scripts: ["ownership", "kinds/redis"] },
    "redis-rdb": { scripts: ["ownership", "kinds/redis"] },
    postgresql: { scripts: ["ownership", "kinds/postgresql"], hasPointInTimeRecovery: true },
    "postgresql-replicated": {
      scripts: ["ownership", "kinds/postgresql", "kinds/postgresql-replicated"],
      isInternal: true,
      hasPointInTimeRecovery: true,
    },
    mariadb: {
      scripts: ["ownership", "mariadb-apparmor", "kinds/mariadb"],
      suppliedScript: "kinds/mariadb-stopped",
    },
    freeze: { scripts: ["kinds/freeze"], sameFormAs: "files" },
  }),
);

/** The values of DataKind=. */
export const kindNames: readonly string[] = [...dataKinds].flatMap(([name, { isInternal }]) =>
  isInternal ? [] : name,
);

/** The values of DataKind= as the manual lists them. */
export function describeKinds(): string {
  const words = kindNames.map((name) => {
    const note = dataKinds.get(name)?.note;
    return note === undefined ? name : `${name} (${note})`;
  });
  return `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
}

/**
 * A stopped service is saved without its `before` hook, which may need the running service. That suffices if a restore returns
 * the files as they are, but a `restore` hook would load the dump of an earlier run.
 */
export const canSaveStopped = ({
  hooks,
}: {
  hooks: Partial<Record<"before" | "restore", string | undefined>>;
}): boolean => hooks.before === undefined || hooks.restore === undefined;
