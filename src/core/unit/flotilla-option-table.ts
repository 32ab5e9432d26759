import { dataOptionTable } from "../../features/datasets/options/table.ts";
import { healthOptionTable } from "../../features/health/options/table.ts";
import { releaseOptionTable } from "../../features/proxy/options/table.ts";
import { primaryOptionTable } from "../../features/replica-sets/options/table.ts";
import { failoverDelayOption, minHealthyTimeOption } from "./failover-option-table.ts";
import type { FlotillaOption } from "./fleet-option-table.ts";

/**
 * Every option of `[X-Flotilla]`. Others are errors. Its value becomes a field of `FlotillaOptions` (flotilla.ts), or of a
 * volume (volume.ts). A new option has the newest `format` that is not released yet: see ../format.ts.
 */
export const flotillaOptionTable: readonly FlotillaOption[] = [
  {
    name: "Exclusive",
    value: "yes|no",
    repeat: "replaces",
    meaning:
      "Whether the unit must never run twice in the cluster. An exclusive unit is bound to its machine's " +
      "lease, and starts elsewhere only after a proof that it has stopped. Default: yes if the unit's " +
      "group has its own mount, if the unit requires a mount unit of the cluster, or if an exclusive unit " +
      "requires it; otherwise no.",
  },
  failoverDelayOption,
  minHealthyTimeOption,
  {
    name: "Access",
    value: "shared|exclusive|local",
    repeat: "replaces",
    meaning:
      "For mount units: how the storage may be used. shared: many machines may mount it at once, as with " +
      "NFS or Gluster. This implies Global=yes: the mount is loaded on every machine and started where a " +
      "unit requires it. exclusive: only one machine may mount it, and another machine mounts it only " +
      "after a proof that it is unmounted. local: the data stays on the machine where the mount was first " +
      "placed. The mount and its group are not bound to the lease and wait for that machine instead of " +
      "failing over. Default: shared with Global=; otherwise exclusive, but other mount units may then " +
      "use the same source unless it is a block device.",
  },
  {
    name: "Driver",
    value: "NAME",
    repeat: "replaces",
    meaning:
      "For mount units: the program that attaches the volume to a machine before mounting, detaches it " +
      "after unmounting, and reports the state of its replicas. The built-in drivers are loop, ebs, drbd " +
      "and gluster. Any other name refers to /etc/flotilla/drivers/NAME on the machine, or to a File= of " +
      "the mount. Requires Volume=; the device appears as /run/flotilla-volumes/VOLUME. Implies and " +
      "requires Access=exclusive. If What= is not a path (SERVER:/VOLUME), the driver attaches nothing " +
      "and only reports replicas; Access=shared is then allowed too.",
  },
  {
    name: "Volume",
    value: "ID",
    repeat: "replaces",
    meaning:
      "The ID by which the driver identifies the volume. Only one mount unit in the cluster can use a volume.",
  },
  {
    name: "DriverTimeout",
    value: "SECONDS",
    repeat: "replaces",
    meaning:
      "The timeout for attaching or detaching the volume. When it expires, the driver is killed and the step fails. Default: 60.",
  },
  {
    name: "After",
    value: "UNIT...",
    repeat: "adds",
    meaning:
      "Units that must be active, on any machine, before this unit starts. A Type=oneshot unit must have " +
      "completed; if a new definition of it fails, that holds back only units that have changed since. " +
      "A replica set, named by its template, must have a primary. " +
      "For a global unit, the instance on the same machine must be active. The option only " +
      "orders units: it does not start them or place them together. Units that are stopped, unloaded or " +
      "destroyed in one request stop in reverse order, as do units on one machine that are ordered by " +
      "After= or Before= in [Unit]. A destroyed global unit stops without waiting. A cycle is an error.",
  },
  {
    name: "MaxPerMachine",
    value: "N",
    repeat: "replaces",
    example: "MaxPerMachine=2",
    isForPlacement: true,
    meaning:
      "Places at most N instances of the unit's template on one machine. The limit of the instance being " +
      "placed applies. Only for template instances. Cannot be combined with Global=.",
  },
  {
    name: "SpreadBy",
    value: "KEY",
    repeat: "replaces",
    example: "SpreadBy=zone",
    isForPlacement: true,
    meaning:
      "Spreads the instances of the unit's template evenly over the values of this metadata key. A new " +
      "instance goes to the value with the fewest instances, and to the machine with the fewest of them " +
      "there. Without this option, instances are spread over the machines. Machines without the key count as one additional value. This is a preference: if none of " +
      "these machines can run the unit, another machine is chosen. Only for template instances. Cannot be " +
      "combined with Global=.",
  },
  {
    name: "Memory",
    value: "SIZE",
    repeat: "replaces",
    example: "Memory=512M",
    isForPlacement: true,
    meaning:
      "Reserves this amount of the machine's memory, such as 512M or 1.5G (base 1024). The unit is placed " +
      "only where the reservations of all placed units, including loaded units, fit into the machine's " +
      "memory. A new revision that no longer fits on the unit's machine is refused; move the unit first. " +
      "The reservation is not a limit: use MemoryMax= in [Service] for that. Cannot be combined with " +
      "Global=.",
  },
  {
    name: "CPU",
    value: "CORES",
    repeat: "replaces",
    example: "CPU=0.5 or CPU=50%",
    isForPlacement: true,
    meaning: "Reserves this number of CPU cores, such as 0.5, 2, or 50% (of one core). Works like Memory=.",
  },
  {
    name: "File",
    value: "NAME[:MODE]...",
    repeat: { per: "file" },
    meaning:
      "Files in the unit file's directory that are submitted with the unit. While the unit is on a " +
      "machine, they are in /run/flotilla-files/UNIT/; refer to them in the unit file as " +
      "%t/flotilla-files/%n/NAME. Only root can read a file unless a mode such as 0644 is specified. The " +
      "files are part of the unit's definition, so changing a file requires --replace.",
  },
  {
    name: "Secret",
    value: "NAME...",
    repeat: { per: "file" },
    meaning:
      "Like File=, but the contents never appear in listings, diffs, hashes, events or logs. They are " +
      "stored in the members' data directories and in cluster snapshots.",
  },
  ...dataOptionTable,
  {
    name: "Backup",
    value: "UNIT",
    repeat: "replaces",
    example: "Backup=app-redis.service",
    isForPlacement: true,
    meaning:
      "Marks this Type=oneshot service as the backup unit of UNIT. The cluster records when the last " +
      "successful run began, however it was started, and list-units --fields unit,backup shows its age. " +
      "The option does not place the units together; use MachineOf= for that. While loaded, the backup " +
      "unit may be started on any machine where UNIT is launched. Cannot be combined with Global=.",
  },
  {
    name: "BackupMaxAge",
    value: "TIME",
    repeat: "replaces",
    example: "BackupMaxAge=1h",
    meaning:
      "With Backup=: the maximum age of the last successful backup, such as 90s, 30min, 1h or 1d. An " +
      "event is recorded when the backup becomes overdue, and another when a backup succeeds again. " +
      "Default: no limit.",
  },
  {
    name: "BackupVerify",
    value: "TIME",
    repeat: "replaces",
    example: "BackupVerify=7d",
    format: 6,
    meaning:
      "With Backup=: the interval between automatic verifications, such as 12h or 7d. The latest snapshot " +
      "is restored into a scratch directory on this unit's machine and checked as by flotillactl backup " +
      "verify. The first verification, and the retry after a failure, run after a tenth of the interval " +
      "or one day, whichever is shorter. An event is recorded when verification fails, and another when " +
      "it succeeds again. Default: no automatic verification.",
  },
  {
    name: "MaxDataLoss",
    value: "TIME|infinity",
    repeat: "replaces",
    example: "MaxDataLoss=30s",
    format: 7,
    isForPlacement: true,
    meaning:
      "For a service with data on a local disk: the longest period of writes that a failover may lose " +
      "(RPO). If the latest snapshot is older, the service waits for its machine or for flotillactl data " +
      "accept-loss. 0 allows no loss. Default: MaxDataLoss= of the backup unit, or else its " +
      "BackupMaxAge=, or else no limit.",
  },
  {
    name: "ReplicationKey",
    value: "BOOLEAN",
    repeat: "replaces",
    example: "ReplicationKey=yes",
    format: 7,
    meaning:
      "With Backup= or Restore=: the cluster provides the SSH key %t/flotilla-files/%n/replication.key. Only the standby " +
      "accepts it, and only for this service's snapshots. The templates set this option with follow=cluster.",
  },
  {
    name: "Address",
    value: "IP[/LENGTH] [INTERFACE]",
    repeat: { per: "address" },
    example: "Address=192.0.2.50/24",
    format: 6,
    isForPlacement: true,
    meaning:
      "A virtual IP address that follows this service or socket. It is configured on the unit's machine " +
      "before the unit starts and is announced to the network, so clients need no DNS. It is removed from " +
      "that machine before another machine configures it, even during a network partition. LENGTH is the " +
      "prefix length (default: 32 or 128). INTERFACE is the network interface, such as eth1 (default: the " +
      "interface whose network contains the address). If another host already uses the address, the unit " +
      "does not start. Implies Exclusive=yes. Cannot be combined with " +
      "Global=.",
  },
  {
    name: "Port",
    value: "NAME:PORT[/udp]...",
    repeat: { per: "name and protocol" },
    meaning:
      "Named ports that the members publish as DNS SRV records. With Port=redis:6379, app-redis.service " +
      "is published as _redis._tcp.app-redis.flotilla. The option does not open the port, but the unit is ready only when it listens there. " +
      "Units that declare the same port and protocol are not placed on one machine, unless they belong to one group.",
  },
  {
    name: "Role",
    value: "NAME redis:PORT|http:PORT[/PATH]|exec:COMMAND",
    repeat: { per: "role" },
    isForPlacement: true,
    meaning:
      "A role that the unit has while this check succeeds. The check works like HealthCheck= and runs " +
      "every 0.5 s. In the cluster's DNS, master.redis.flotilla and redis-master.flotilla resolve to the " +
      "instances of redis@.service with the role master. A redis: check supports the roles master and " +
      "replica, using the ROLE command. If several instances report master, only the most recently " +
      "promoted instance is published; for other roles, all instances are. An instance that has not " +
      "responded for 2 s loses the role. Cannot be combined with Global=.",
  },
  {
    name: "Restore",
    value: "UNIT",
    repeat: "replaces",
    example: "Restore=app-redis.service",
    meaning:
      "Marks this unit as the restore unit of UNIT, which must require it. It restores the data before " +
      "UNIT starts. flotillactl backup restore writes the requested snapshot ID to " +
      "/run/flotilla-restore/NAME, and the unit renames that file to NAME.done after restoring the " +
      "snapshot.",
  },
  {
    name: "OnFailure",
    value: "stay|move",
    repeat: "replaces",
    example: "OnFailure=move",
    isForPlacement: true,
    meaning:
      "The action when the unit has failed and systemd does not restart it (see Restart= in [Service]). " +
      "stay: the unit remains failed until it is started manually, even if its machine is lost or " +
      "drained. move: the unit and its group move to the machine where it has failed least often, with a " +
      "backoff that doubles from 1 s to 5 min. A service that systemd keeps restarting also moves, after " +
      "five consecutive failures that each occur within 5 min of the start. Starting the unit manually " +
      "clears its failures. Default: the unit stays on its machine, and is started again when it is next " +
      "placed. This option is unrelated to OnFailure= in [Unit], which lists units to start. Cannot be " +
      "combined with Global=.",
  },
  {
    name: "OnFailureLimit",
    value: "N",
    repeat: "replaces",
    example: "OnFailureLimit=3",
    isForPlacement: true,
    meaning:
      "The maximum number of moves within an hour for OnFailure=move. After that, the unit remains failed on its machine. Default: 3.",
  },
  ...healthOptionTable,
  ...primaryOptionTable,
  ...releaseOptionTable,
  {
    name: "Sticky",
    value: "yes|no",
    repeat: "replaces",
    example: "Sticky=yes",
    isForPlacement: true,
    meaning:
      "Whether a unit that was unloaded returns to its previous machine when it is loaded or started " +
      "again, if that machine can run it. Units never move back automatically when a machine recovers. " +
      "Default: no. Cannot be combined with Global=.",
  },
];

export const flotillaOption = (name: string): FlotillaOption | undefined =>
  flotillaOptionTable.find((option) => option.name === name);
