import { programLines } from "../backup/program.ts";
import { shellScript } from "../shell-script.ts";
import { quote, quoteExec, resticFunction } from "../template/filter.ts";
import { type DataOptions, derivedNames } from "../unit/data.ts";
import type { Unit } from "../unit/unit.ts";
import { type GivenFile, parseUnitWith } from "../unit/unit-with-files.ts";

/**
 * The restore unit, backup unit and timer of a service with Data=. They run the same scripts as the templates, and use the same
 * snapshot tag, so a service can change from one to the other and keep its repository.
 */
export function derivedUnitsFor({ name, flotilla: { data }, attachments }: Unit): Unit[] {
  if (!data) return [];
  const names = derivedNames(name);
  const head = `# Derived by Flotilla from Data= of ${name}: change that unit.\n`;
  const method = data.standby === "btrfs" ? byBtrfs() : byRestic(name, data, attachments);
  return [
    parseUnitWith(names.restore, head + restoreText(name, data, method), method.files),
    parseUnitWith(names.backup, head + backupText(name, data, method), method.files),
    parseUnitWith(names.timer, head + timerText(name, data), []),
  ];
}

/** The lines of [Service] that differ between restic and btrfs, and the files that they need. */
interface Method {
  readonly both: string;
  readonly restore: string;
  readonly backup: string;
  readonly files: readonly GivenFile[];
}

const tagOf = (service: string): string => service.replace(/\.service$/, "");

const environment = (variables: Readonly<Record<string, string | undefined>>): string =>
  Object.entries(variables)
    .flatMap(([key, value]) => (value === undefined ? [] : `Environment=${quote(`${key}=${value}`)}`))
    .join("\n");

const call = (...words: (string | undefined)[]): string =>
  ["/bin/sh -es", ...words.flatMap((word) => (word ? quoteExec(word) : []))].join(" ");

function byRestic(service: string, data: DataOptions, attachments: readonly GivenFile[]): Method {
  const { kind, hooks, keep, standby, secret } = data;
  const tag = tagOf(service);
  const store = standby
    ? { RESTIC_REPOSITORY: `/var/backups/${tag}` }
    : { RESTIC_REPOSITORY: data.repository, BACKUP_INIT: "yes" };
  // Only the running service can make a dump, and the hook `before` may make one.
  const needsService = kind === "mariadb" || hooks.before !== undefined;
  return {
    both: `${environment({ ...store, BACKUP_RESTIC: resticFunction([], standby ? "replication.key" : "") })}
Environment=BACKUP_TAG=${tag} BACKUP_FILES=%t/flotilla-files/%n RESTIC_CACHE_DIR=%C/${tag}-backup
CacheDirectory=${tag}-backup
EnvironmentFile=%t/flotilla-files/%n/${secret}`,
    restore: `${environment({ RESTORE_AFTER: hooks.restore, RESTORE_VERIFY: "yes" })}
ExecStart=${call("restore")}
${programLines("restore", kind)}`,
    backup: `${needsService ? "" : "Environment=BACKUP_STOPPED=no"}
ExecStartPre=${call("before", hooks.before)}
ExecStart=${call("save")}
ExecStartPost=${keep.length > 0 ? call("expire", "1440", ...keep) : ""}
ExecStartPost=${call("finish")}
ExecStopPost=${call("after", hooks.after)}
${programLines("save", kind)}`,
    files: attachments.filter((file) => file.kind === "file" && file.name === secret),
  };
}

const byBtrfs = (): Method => ({
  both: "Environment=BACKUP_KEY=%t/flotilla-files/%n/replication.key BACKUP_SCRIPT=%t/flotilla-files/%n/btrfs-copy.sh",
  restore: `Environment=RESTORE_PROBLEM=/run/flotilla-restore/%n.problem
ExecStart=/bin/bash $BACKUP_SCRIPT restore`,
  backup: `Environment=BACKUP_STOPPED=no BACKUP_KEEP=20
RuntimeDirectory=%n
RuntimeDirectoryMode=0700
ExecStart=/bin/bash $BACKUP_SCRIPT save`,
  files: [{ kind: "file", name: "btrfs-copy.sh", text: shellScript("data/btrfs-copy.sh") }],
});

/** A service that had a standby before may still be given its number in BACKUP_COPY. */
const commonText = (service: string, data: DataOptions, method: Method): string => `Exclusive=yes
${data.secret ? `Secret=${data.secret}` : "File=btrfs-copy.sh"}
ReplicationKey=${data.standby ? "yes" : "no"}

[Service]
Type=oneshot
TimeoutStartSec=3600
TimeoutStopSec=5
${environment({ BACKUP_DIRECTORY: data.directory, BACKUP_KIND: data.kind, BACKUP_LOCK: `/run/${tagOf(service)}-backup` })}
${data.standby ? "Environment=BACKUP_COPY=" : "UnsetEnvironment=BACKUP_COPY"}
${method.both}`;

const restoreText = (service: string, data: DataOptions, method: Method): string => `[Unit]
Description=Restore of ${service}
Before=${service}
RequiresMountsFor=${quote(data.directory)}
StopWhenUnneeded=yes
StartLimitIntervalSec=0

[X-Flotilla]
Restore=${service}
${commonText(service, data, method)}
Environment=RESTORE_REQUEST=/run/flotilla-restore/%n
RemainAfterExit=yes
${method.restore}
`;

const backupText = (service: string, data: DataOptions, method: Method): string => `[Unit]
Description=Backup of ${service}
After=${service}
StartLimitIntervalSec=0

[X-Flotilla]
Backup=${service}
BackupMaxAge=${Math.max(60, Math.ceil((5 * data.intervalMs) / 1000))}s
BackupVerify=7d
${commonText(service, data, method)}
${environment({ BACKUP_VERIFY: data.hooks.verify })}
ExecCondition=/bin/sh -c '[ "$$BACKUP_STOPPED" = yes ] || exec systemctl is-active --quiet -- ${service}'
${method.backup}
`;

/** The first run comes at once, because a failover needs a snapshot. */
const timerText = (service: string, { intervalMs }: DataOptions): string => `[Unit]
Description=Backup schedule of ${service}
DefaultDependencies=no
StopWhenUnneeded=yes
StartLimitIntervalSec=0

[Timer]
OnActiveSec=3
OnUnitActiveSec=${Math.round(intervalMs)}ms
AccuracySec=100ms
`;
