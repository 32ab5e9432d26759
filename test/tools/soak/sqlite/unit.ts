// The unit of the SQLite service. No template exists for it, so the operator writes it.
import { floatingAddress } from "../clients.ts";
import { engines, SQLITE_PORT } from "../engines.ts";
import { COPY_INTERVAL_S, hasStateDirectory, hasStore, MAX_LOSS_S, mountPoint, STORE } from "../setup.ts";
import type { Site } from "../site.ts";

/** The unit file of the service `name`, without a destination for its backups. */
export function sqliteUnit({ setup, program }: Site, name: string, version: number, port: number) {
  const { user } = engines.sqlite;
  const names = [`${name}-data`, ...(setup.hasUploads ? [`${name}-uploads`] : [])];
  const paths = names.map((each) => `${mountPoint(setup)}/${each}`);

  return [
    "[Service]",
    "Type=notify",
    setup.hasDynamicUser ? "DynamicUser=yes" : `User=${user}`,
    hasStateDirectory(setup)
      ? `StateDirectory=${names.join(" ")}`
      : `ExecStartPre=+/bin/sh -ec 'mkdir -p "$$@"; chown -R ${user}: "$$@"' sh ${paths.join(" ")}`,
    `ExecStart=${program} serve ${version} ${port} ${paths.join(" ")}`,
    "Restart=always",
    "RestartSec=3",
    "[X-Flotilla]",
    ...paths.map((path) => `Data=${path}`),
  ];
}

export function writeSqliteUnit(site: Site, file: string, version: number) {
  const { setup, operator, rig } = site;

  // Both spellings of a restic standby are covered.
  const standby = hasStateDirectory(setup) ? "yes" : "restic";
  operator.write(
    file,
    ...sqliteUnit(site, "db", version, SQLITE_PORT),
    hasStore(setup) ? `DataBackup=${STORE}` : `DataStandby=${standby}`,
    ...(setup.hasArchive ? [`DataBackup=${STORE}`, "DataBackupInterval=1min"] : []),
    ...(setup.hasPool && !hasStore(setup) ? [] : [`DataInterval=${COPY_INTERVAL_S}s`]),
    `MaxDataLoss=${MAX_LOSS_S}s`,
    `Address=${floatingAddress(rig)}/24`,
  );
}
