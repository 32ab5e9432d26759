// A service with Data= keeps its data on a local disk, which a failover leaves behind. This feature sends snapshots to
// a standby or a repository, restores them on the next machine, and refuses a start that would lose more than the user
// allows. docs/internals/architecture.md follows the path of the data. Start at state/dataset.ts and
// decisions/placement.ts.

import type { Feature } from "../../core/feature.ts";

/** Data on local disks: `Data=`, backups, standbys and the rules against data loss. */
export const datasets: Feature = {
  name: "datasets",
  options: () => import("./options/hooks.ts"),
  state: () => import("./state/hooks.ts"),
  decisions: () => import("./decisions/hooks.ts"),
  scripts: () => import("./scripts/hooks.ts"),
  controller: () => import("./controller/hooks.ts"),
  requests: () => import("./requests.ts"),
  routes: () => import("./routes/hooks.ts"),
  commands: [
    {
      name: "backup",
      group: "data",
      before: "volume",
      summary: "create, list, verify and restore backups of service data",
      success: {
        run: "a backup that began after the request has succeeded",
        verify: "the snapshot was restored and has passed its check",
        init: "the repository exists",
        restore: "the service has started with the snapshot's data",
        upgrade: "the faulty units are replaced, and the restarted services run",
      },
      examples: [
        "run db.service",
        "list db.service",
        "verify db.service",
        "verify db.service --snapshot 4bba301e",
        "init db.service",
        "restore db.service --snapshot 4bba301e",
        "restore db.service --time '2026-01-31 12:00:00+00'",
        "upgrade --dry-run",
        "upgrade db.service",
      ],
      load: () => import("./commands/backup.ts"),
    },
    {
      name: "data",
      group: "data",
      before: "volume",
      summary: "manage the datasets of services on local disks",
      success: {
        "accept-loss": "the consent is recorded, and launched services have started",
        import: "the data are imported, unless the output names a remaining step",
        forget: "the record is removed",
        delete: "the printed directories are deleted",
      },
      examples: [
        "list",
        "list db.service",
        "accept-loss db.service",
        "import db.service",
        "forget db.service",
        "delete db.service --dry-run",
        "delete db.service m2 /var/lib/db-data",
      ],
      load: () => import("./commands/data.ts"),
    },
  ],
};
