// The database configurations that the manual documents.

/**
 * Where the data are after the loss of their machine. `shared`: available everywhere, complete. `pinned`: only on that
 * machine. `copied`: in the latest backup or replica, without the last writes. `replicated`: on a synchronous standby.
 */
const storages = {
  bind: "shared",
  nfs: "shared",
  volume: "shared",
  gluster: "shared",
  drbd: "shared",
  pinned: "pinned",
  store: "copied",
  restic: "copied",
  btrfs: "copied",
  lease: "replicated",
  standbys: "replicated",
} as const;

export type Storage = keyof typeof storages;

export interface Setup {
  readonly name: string;
  readonly engine: "redis" | "postgresql";
  readonly storage: Storage;
  readonly data: (typeof storages)[Storage];
  readonly hasBackups: boolean;
  /** The service has `Data=` instead of rendered backup units. */
  readonly isDeclared?: boolean;
  /** The declaration has both a standby and a repository. */
  readonly hasArchive?: boolean;
}

export const setups: readonly Setup[] = (["redis", "postgresql"] as const).flatMap((engine) =>
  (Object.keys(storages) as Storage[]).flatMap((storage) => {
    const data = storages[storage];
    const plain = { name: `${engine}-${storage}`, engine, storage, data, hasBackups: data === "copied" };
    const declared = { ...plain, name: `${plain.name}-declared`, isDeclared: true };
    if (data === "replicated") {
      const set = { ...declared, name: `${engine}-replicated-${storage}` };
      return engine === "postgresql" ? [set, { ...set, name: `${set.name}-backup`, hasBackups: true }] : [];
    }
    if (storage === "store") return [plain, declared];
    if (plain.hasBackups)
      return [plain, declared, { ...declared, name: `${plain.name}-both`, hasArchive: true }];
    return [plain, { ...plain, name: `${plain.name}-backup`, hasBackups: true }];
  }),
);

/** Whether backups go to a shared restic repository, as opposed to a standby. */
export const hasStore = ({ hasBackups, storage }: Setup) =>
  hasBackups && storage !== "restic" && storage !== "btrfs";

/** The arguments of `backup` for the snapshots that a failover restores. */
export const failoverSource = ({ hasArchive }: Setup) => (hasArchive ? [DB, "--standby"] : [DB]);

export const mountPoint = ({ data }: Setup) =>
  data === "copied" || data === "replicated" ? "/srv/local" : "/mnt/db";
export const dataDirectory = (setup: Setup) => `${mountPoint(setup)}/db-data`;

export const DB = "db.service";
export const isReplicated = ({ data }: Setup) => data === "replicated";
export const moveVerb = (setup: Setup) => (isReplicated(setup) ? "switchover" : "move");
/** The argument that names all units of the database. */
export const databaseOf = (setup: Setup) => (isReplicated(setup) ? "db@*" : DB);
export const STORE = "/srv/nas/backups";
/** With a shorter interval, restic would run without a pause on a busy host. */
export const COPY_INTERVAL_S = 12;

/** The operator's consent to lose this much in a failover with copied data. */
export const MAX_LOSS_S = 25;
