// The first deployment, by the recipes of the manual.

import { mkdirSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { addDisks, shareCopyKey } from "../../e2e/fixtures/local-disks.ts";
import { detachLeftDevices } from "../../e2e/fixtures/volume-image.ts";
import { onDrbdMachines, storedFiles, writeStoredFiles } from "../../released/removed-templates.ts";
import { waitUntil } from "../rig/process.ts";
import { urlOf } from "./clients.ts";
import { importImage } from "./compose.ts";
import { databaseFile, render, renderDatabase, setReplicas, sets, WEB_FILE } from "./directory.ts";
import { deployNeighbours } from "./neighbours.ts";
import {
  COPY_INTERVAL_S,
  DB,
  dataDirectory,
  hasStateDirectory,
  hasStore,
  MAX_LOSS_S,
  STORE,
  type Storage,
} from "./setup.ts";
import { type Site, volumeImage } from "./site.ts";

const WHERE = "where=/mnt/db";

const writeMount = ({ operator }: Site, ...lines: string[]) =>
  operator.write("units/db/mnt-db.mount", "[Mount]", "Where=/mnt/db", ...lines);

async function localDisks({ rig, setup }: Site) {
  // On btrfs, restic would read an atomic snapshot, and the copy of a changing SQLite database could not tear.
  if (!hasStateDirectory(setup)) await addDisks(rig, "4G", setup.engine === "sqlite" ? "ext4" : "btrfs");
}

const replicaDisks = ({ rig }: Site) => addDisks(rig, "3G", "ext4");

export const prepareStorage: Record<Storage, (site: Site) => Promise<void>> = {
  bind: (site) => render(site, "bind.mount", ...sets("what=/srv/nas/db", WHERE)),
  nfs: (site) => render(site, "nfs.mount", ...sets(`server=${site.rig.hostAddress}`, "export=/db", WHERE)),
  volume: async (site) => {
    process.prependListener("exit", () => detachLeftDevices(volumeImage(site.rig)));
    writeMount(
      site,
      "What=/run/flotilla-volumes/db",
      "Type=ext4",
      "[X-Flotilla]",
      "Driver=loop",
      "Volume=db",
      "VolumeSize=4G",
    );
  },
  gluster: async (site) => {
    const bricks = site.hosts.map(({ address }) => `bricks=${address}:/srv/gluster/data`);
    await site.operator.expect("start", "gluster-brick.service.njk");
    await site.operator.expect("start", "gluster-volume.service.njk", ...sets(...bricks, "force=yes"));
    await render(site, "gluster.mount", ...sets(WHERE));
  },
  drbd: async (site) => {
    const { operator, hosts, patienceS } = site;
    const stored = storedFiles("drbd", onDrbdMachines(hosts));
    operator.write("drbd-db.service", stored["drbd-db.service"]);
    operator.write("db.secret", "secret-1");
    await operator.expect("start", "--no-block", "drbd-db.service");

    // The unit writes the configuration, and then fails because the disk has no metadata yet.
    await waitUntil(patienceS * 1000, "DRBD is configured", async () => {
      await sleep(3_000);
      const { stdout } = await operator.ask("list-units", "--fields=active");
      return stdout.match(/failed/g)?.length === hosts.length;
    });

    for (const host of hosts) {
      await operator.on(host, "drbdadm", "create-md", "--force", "db");
      await operator.on(host, "systemctl", "restart", "drbd-db");
    }

    for (const line of [
      "drbdadm wait-connect db",
      "drbdadm new-current-uuid --clear-bitmap db/0",
      "drbdadm primary db",
      "mkfs.ext4 -q /dev/drbd0",
      "drbdadm secondary db",
    ]) {
      await operator.on(hosts[0]!, ...line.split(" "));
    }

    operator.write(
      "units/db/mnt-db.mount",
      stored["mnt-db.mount"],
      "[X-Fleet]",
      "MachineMetadata=kernel=own",
    );
  },
  pinned: async (site) => {
    await localDisks(site);
    writeMount(site, "What=/srv/local", "Type=none", "Options=bind", "[X-Flotilla]", "Access=local");
  },
  store: localDisks,
  restic: localDisks,
  btrfs: localDisks,
  lease: replicaDisks,
  standbys: replicaDisks,
};

/** The settings that tell restic where the repository is. */
function repository({ setup, rig, operator }: Site) {
  if (setup.storage === "restic") return sets("follow=cluster", "repository=/srv/local/copies");
  if (setup.storage !== "drbd") return sets(`repository=${STORE}`);

  // Machines with kernels of their own do not see the shared directory.
  operator.local("cp", rig.keyFile, rig.knownHostsFile, "units/db");
  const ssh = "ssh -i $BACKUP_FILES/id_ed25519 -o UserKnownHostsFile=$BACKUP_FILES/known_hosts";
  const options = `options=sftp.command=${ssh} ${rig.machines[0]!.address} -s sftp`;
  return sets(`repository=sftp:nas:${STORE}`, "files=id_ed25519", "files=known_hosts", options);
}

async function renderBackups(site: Site) {
  const { setup, operator, rig } = site;
  const common = sets("name=db", `directory=${dataDirectory(setup)}`);
  const isCopied = setup.data === "copied";
  const maxAge = isCopied ? sets(`max_age=${MAX_LOSS_S}s`) : [];

  await render(site, "backup.timer", ...sets("name=db", `every_s=${isCopied ? COPY_INTERVAL_S : 60}`));

  if (setup.storage === "btrfs") {
    const directory = `${operator.home}/units/db`;
    await shareCopyKey(rig, directory, "restrict");
    return writeStoredFiles(directory, "btrfs", {
      "/srv/local/app-redis-data": dataDirectory(setup),
      "app-redis": "db",
      "BackupMaxAge=1h": `BackupMaxAge=${MAX_LOSS_S}s`,
    });
  }

  const restic = [...common, ...repository(site)];

  const hooks = (unit: string) => {
    if (setup.engine === "postgresql") return [`--values=hooks/postgresql-${unit}.toml`];
    return unit === "backup" ? ["--values=hooks/redis-aof.toml"] : [];
  };

  await render(site, "backup.service", ...restic, ...maxAge, ...hooks("backup"));
  await render(site, "restore.service", ...restic, ...hooks("restore"));
}

export async function deploy(site: Site) {
  const { operator, setup, rig } = site;
  await operator.expect("bootstrap", "cluster.toml", "--yes");
  mkdirSync(`${rig.storage.directory}/db`);
  operator.local("mkdir", "-p", "units/db");
  operator.local("cp", "-r", fileURLToPath(new URL("web", import.meta.url)), "units");
  operator.write("units/web/token", "token-1");
  setReplicas(site, site.replicas);
  if (setup.hasShop) operator.local("sed", "-i", `/^Port=/a Route=${urlOf("web")}`, WEB_FILE);

  const setting = setup.hasShop ? "issuer=internal" : `routes=${urlOf("web")}=web@.service`;
  const routing = sets(setting, "metadata=kernel=host");
  await operator.expect("render", "caddy.service", ...routing, "-o", "units/web");
  await (setup.isCompose ? importImage(site) : prepareStorage[setup.storage](site));

  if (setup.engine === "postgresql") {
    operator.write(
      "units/db/pg_hba.conf",
      "local all,replication postgres peer",
      "host all postgres all trust",
    );
  }

  await renderDatabase(site, 1);
  if (setup.hasBackups) operator.write("units/db/restic.env", "RESTIC_PASSWORD=password-1");
  if (setup.hasBackups && !setup.isDeclared) await renderBackups(site);

  if (hasStore(setup) && !setup.isDeclared) {
    if (setup.data !== "copied") await operator.expect("load", "units/db/mnt-db.mount");
    await operator.expect("submit", "units/db/db-restore.service");
    await operator.expect("load", databaseFile(site), "units/db/db-backup.service");
    await operator.expect("backup", "init", DB);
  }

  await operator.expect("apply", "units", `--timeout=${2 * site.patienceS}`);
  if (setup.hasNeighbours) await deployNeighbours(site);
  if (!setup.hasShop) return;

  operator.local("cp", "-r", fileURLToPath(new URL("shop", import.meta.url)), ".");
  operator.local("cp", "units/web/server.mjs", "units/web/token", "shop");
  await operator.expect("apply", "shop", `--timeout=${site.patienceS}`);
}
