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
  readonly engine: "redis" | "postgresql" | "sqlite";
  readonly storage: Storage;
  readonly data: (typeof storages)[Storage];
  readonly hasBackups: boolean;
  /** The service has `Data=` instead of rendered backup units. */
  readonly isDeclared?: boolean;
  /** The declaration has both a standby and a repository. */
  readonly hasArchive?: boolean;
  /** The cluster has a pool from the start. */
  readonly hasPool?: boolean;
  /** The service has a second `Data=` directory, which must agree with the database. */
  readonly hasUploads?: boolean;
  readonly hasDynamicUser?: boolean;
  /** A second application, from its own directory, shares the proxy and has the same port numbers. */
  readonly hasShop?: boolean;
  /** The database is a container of a Compose project. */
  readonly isCompose?: boolean;
  /** Two more projects, which cannot share a machine with each other. */
  readonly hasNeighbours?: boolean;
  /** The cluster uses the addresses of a mesh, and the clients the public ones. */
  readonly hasMesh?: boolean;
}

const sqlite = (name: string, storage: Storage, traits: Partial<Setup> = {}): Setup => ({
  ...{
    name: `sqlite-${name}`,
    engine: "sqlite",
    storage,
    data: "copied",
    hasBackups: true,
    isDeclared: true,
  },
  ...traits,
});

const sqliteSetups = [
  sqlite("store", "store"),
  sqlite("restic-uploads", "restic", { hasUploads: true }),
  sqlite("restic-both-dynamic", "restic", { hasArchive: true, hasDynamicUser: true }),
  sqlite("pool", "btrfs", { hasPool: true }),
  sqlite("pool-both-uploads", "btrfs", { hasPool: true, hasArchive: true, hasUploads: true }),
  sqlite("pool-store-dynamic", "store", { hasPool: true, hasUploads: true, hasDynamicUser: true }),
];

const templateSetups: readonly Setup[] = (["redis", "postgresql"] as const).flatMap((engine) =>
  (Object.keys(storages) as Storage[]).flatMap((storage) => {
    const data = storages[storage];
    const plain = { name: `${engine}-${storage}`, engine, storage, data, hasBackups: data === "copied" };
    const declared = { ...plain, name: `${plain.name}-declared`, isDeclared: true };

    if (data === "replicated") {
      const set = { ...declared, name: `${engine}-replicated-${storage}` };
      return engine === "postgresql" ? [set, { ...set, name: `${set.name}-backup`, hasBackups: true }] : [];
    }

    if (storage === "store") return [plain, declared];
    if (plain.hasBackups) {
      return [plain, declared, { ...declared, name: `${plain.name}-both`, hasArchive: true }];
    }

    return [plain, { ...plain, name: `${plain.name}-backup`, hasBackups: true }];
  }),
);

const twoSites: Setup = {
  name: "two-sites",
  engine: "redis",
  storage: "bind",
  data: "shared",
  hasBackups: false,
  hasShop: true,
};

const oneProject: Setup = {
  name: "compose-restic",
  engine: "redis",
  storage: "restic",
  data: "copied",
  hasBackups: true,
  isDeclared: true,
  isCompose: true,
};

const threeProjects: Setup = {
  ...oneProject,
  name: "compose",
  storage: "btrfs",
  hasPool: true,
  hasNeighbours: true,
};

const onMesh: Setup = {
  name: "mesh",
  engine: "redis",
  storage: "btrfs",
  data: "copied",
  hasBackups: true,
  isDeclared: true,
  hasPool: true,
  hasMesh: true,
};

export const setups = [...templateSetups, ...sqliteSetups, twoSites, oneProject, threeProjects, onMesh];

export type Application = "web" | "shop";
export const applicationsOf = ({ hasShop }: Setup): Application[] => (hasShop ? ["web", "shop"] : ["web"]);

/** Whether backups go to a shared restic repository, as opposed to a standby. */
export const hasStore = ({ hasBackups, storage }: Setup) =>
  hasBackups && storage !== "restic" && storage !== "btrfs";

export const hasRepository = (setup: Setup) => hasStore(setup) || setup.hasArchive === true;

/** The arguments of `backup` for the snapshots that a failover restores. */
export const failoverSource = ({ hasArchive }: Setup) => (hasArchive ? [DB, "--standby"] : [DB]);

/** Whether the data are in a `StateDirectory=`, and not on a disk or mount of their own. */
export const hasStateDirectory = ({ hasPool, hasDynamicUser }: Setup) => Boolean(hasPool || hasDynamicUser);

export function mountPoint(setup: Setup) {
  if (hasStateDirectory(setup)) return "/var/lib";
  return setup.data === "copied" || setup.data === "replicated" ? "/srv/local" : "/mnt/db";
}

export const dataDirectory = (setup: Setup) =>
  `${mountPoint(setup)}${setup.hasDynamicUser ? "/private" : ""}/db-data`;

/** The line of cluster.toml that creates the pool. */
export const POOL_SETTING = 'pool = { size = "2G" }';

/** A project fills this one in a few seconds. */
export const SMALL_POOL_SETTING = 'pool = { size = "1G" }';

/** How long clients wait for a service. Two projects may have to start at once, on machines that share the host's cores. */
export const recoveryS = ({ setup, patienceS }: { setup: Setup; patienceS: number }): number =>
  setup.hasNeighbours ? 2 * patienceS : patienceS;

export const DB = "db.service";
export const isReplicated = ({ data }: Setup) => data === "replicated";
export const moveVerb = (setup: Setup) => (isReplicated(setup) ? "switchover" : "move");

/** The argument that names all units of the database. */
export const databaseOf = (setup: Setup) =>
  isReplicated(setup) ? "db@*" : setup.isCompose ? "db-redis.service" : DB;

/** Whether the database has a unit file that the operator can edit. */
export const hasUnitFile = ({ isCompose }: Setup) => !isCompose;
export const STORE = "/srv/nas/backups";

/** With a shorter interval, restic would run without a pause on a busy host. */
export const COPY_INTERVAL_S = 12;

/** The operator's consent to lose this much in a failover with copied data. More would bring a default failover delay. */
export const MAX_LOSS_S = 42;
