import type { FlotillaOption } from "../../../core/unit/fleet-option-table.ts";

/** The options of `[X-Flotilla]` for replica sets: see primary.ts. */
export const primaryOptionTable: readonly FlotillaOption[] = [
  {
    name: "PrimaryHook",
    value: "COMMAND|postgresql",
    repeat: "replaces",
    example: "PrimaryHook=/usr/local/bin/db-hook",
    format: 9,
    isForPlacement: true,
    meaning:
      "Makes the instances 1, 2 and 3 of this template a replica set. Each instance stays on its machine with the directory in " +
      "Data=, and starts as a standby. The cluster promotes one instance by calling this shell command, or the built-in hook for " +
      "PostgreSQL. Address= and DataBackup= then apply to the primary.",
  },
  {
    name: "PrimaryFencing",
    value: "lease|standbys",
    repeat: "replaces",
    example: "PrimaryFencing=lease or PrimaryFencing=standbys",
    format: 9,
    isForPlacement: true,
    meaning:
      "What a failover waits for. lease: the former primary has provably stopped; the instances are exclusive units. standbys: " +
      "both standbys have been disconnected from it, so it can acknowledge no write but may still answer reads; the instances " +
      "keep running without quorum. Default: lease.",
  },
];
