import { dataOptionTable } from "./data-option-table.ts";
import { failoverDelayOption } from "./failover-option-table.ts";
import type { DocumentedOption } from "./fleet-option-table.ts";

/**
 * Every option of `[X-Flotilla]`. Others are errors. Its value becomes a field of `FlotillaOptions` (flotilla.ts), or of a
 * volume (volume.ts). A new option has the newest `format` that is not released yet: see ../format.ts.
 */
export const flotillaOptionTable: readonly DocumentedOption[] = [
  {
    name: "Exclusive",
    value: "yes|no",
    meaning:
      "Whether the unit never runs twice in the cluster: it is bound to its machine's lease, and starts elsewhere " +
      "only after a proof that it has ended. Left out: yes for a unit whose group has a mount of its own, or that " +
      "needs a mount which the cluster knows, and for what an exclusive unit needs; no for any other.",
  },
  failoverDelayOption,
  {
    name: "Access",
    value: "shared|exclusive|local",
    meaning:
      "Of a mount unit: how its storage may be used. shared: by many machines at once, as NFS or Gluster; the mount is " +
      "loaded on every machine and active where something needs it, as with Global=yes, which it implies. exclusive: by " +
      "one machine at a time; what it mounts is held, and mounted nowhere else before a proof. local: its data are " +
      "where it was placed first; it stays there with its group, is not bound to the lease, and waits for its machine. " +
      "Left out: shared with Global=, else exclusive, where only a device is held.",
  },
  {
    name: "Driver",
    value: "NAME",
    meaning:
      "Of a mount unit: the program that attaches its volume to a machine before it is mounted, and detaches it after; and " +
      "that tells of its copies, if it has any. " +
      "loop, ebs, drbd and gluster come with Flotilla; any other is /etc/flotilla/drivers/NAME on the machine, or a File= of the mount. " +
      "Needs Volume=; the device is then /run/flotilla-volumes/VOLUME. Only with Access=exclusive, which it implies. " +
      "Where What= is no path (SERVER:/VOLUME) nothing is attached: the driver only tells of copies, with any Access= but local.",
  },
  {
    name: "Volume",
    value: "ID",
    meaning: "The volume, as its driver knows it. One mount of the cluster has it at a time.",
  },
  {
    name: "DriverTimeout",
    value: "SECONDS",
    meaning:
      "How long attaching, and detaching, may take each; then the driver is killed and the step has failed. Default: 60.",
  },
  {
    name: "After",
    value: "UNIT...",
    meaning:
      "Units that must be active, on whatever machine, before this one is started; a Type=oneshot unit must be done. " +
      "Of a Global unit the copy on the same machine counts. It orders and does not require: it starts nothing, and " +
      "ties nothing together. Units that are stopped, unloaded or destroyed in one request stop in the reverse order, as " +
      "they do by After= and Before= of [Unit] where they are on one machine; only a Global unit that is destroyed waits " +
      "for none. A circle is an error.",
  },
  {
    name: "MaxPerMachine",
    value: "N",
    example: "MaxPerMachine=2",
    isForPlacement: true,
    meaning:
      "At most N instances of the unit's template are placed on one machine; the limit of the instance that is being " +
      "placed counts. Only for instances of a template, and not together with Global=.",
  },
  {
    name: "SpreadBy",
    value: "KEY",
    example: "SpreadBy=zone",
    isForPlacement: true,
    meaning:
      "Instances of the unit's template are spread evenly over the values of this metadata key: one is placed where " +
      "the fewest are, and then on the least loaded machine there. Machines without the key count as one more value. " +
      "It is a preference: where the fewest are may be no machine that can take it. Only for instances of a " +
      "template, and not together with Global=.",
  },
  {
    name: "Memory",
    value: "SIZE",
    example: "Memory=512M",
    isForPlacement: true,
    meaning:
      "Reserves so much of the machine's memory: 512M, 1.5G (to the base 1024). The unit is placed only where the " +
      "reservations of all units that are placed, loaded ones too, stay within what the machine has. New contents that " +
      "reserve more than is left where the unit is are refused: move it first. It limits " +
      "nothing: MemoryMax= in [Service] does. Not together with Global=.",
  },
  {
    name: "CPU",
    value: "CORES",
    example: "CPU=0.5 or CPU=50%",
    isForPlacement: true,
    meaning: "Reserves so many cores of the machine, as Memory= does: 0.5, 2, or 50% of one core.",
  },
  {
    name: "File",
    value: "NAME[:MODE]...",
    meaning:
      "Files that lie beside the unit file and are submitted with it. On a machine, each is in " +
      "/run/flotilla-files/UNIT/ (in the unit file: %t/flotilla-files/%n/NAME) while the unit is there, readable by " +
      "root alone unless a mode such as 0644 is given. They are part of the unit: a changed file needs --replace.",
  },
  {
    name: "Secret",
    value: "NAME...",
    meaning:
      "As File=, for contents that nothing ever shows: no listing, difference, hash, event or log. They are kept in " +
      "the members' data directories and snapshots.",
  },
  ...dataOptionTable,
  {
    name: "Backup",
    value: "UNIT",
    example: "Backup=app-redis.service",
    isForPlacement: true,
    meaning:
      "This Type=oneshot service saves UNIT: the cluster remembers when its last run that ended well began, whoever " +
      "started it, and list-units --fields unit,backup shows how old that is. It ties nothing together: MachineOf= " +
      "does. Loaded, it may run wherever UNIT is launched, whoever starts it. Not together with Global=.",
  },
  {
    name: "BackupMaxAge",
    value: "TIME",
    example: "BackupMaxAge=1h",
    meaning:
      "With Backup=: once the last good backup is older than this (90s, 30min, 1h, 1d) an event tells of it, and " +
      "another one when there is a good one again. Left out: no backup is too old.",
  },
  {
    name: "BackupVerify",
    value: "TIME",
    example: "BackupVerify=7d",
    format: 6,
    meaning:
      "With Backup=: so long after the last verification (12h, 7d) the latest snapshot is restored into a scratch " +
      "directory on the machine where this unit is, and checked there as flotillactl backup verify does. The first one, " +
      "and the next after a failure, is due after a tenth of that, at most a day. An event tells of a failure, and " +
      "another one when the backup is good again. Left out: only people verify it.",
  },
  {
    name: "MaxDataLoss",
    value: "TIME|infinity",
    example: "MaxDataLoss=30s",
    format: 7,
    isForPlacement: true,
    meaning:
      "For a service with data on a local disk: the longest period of writes that a failover may lose. If the latest " +
      "snapshot is older, the service waits for its machine or for flotillactl data accept-loss. 0 allows no loss. " +
      "Default: MaxDataLoss= of its backup unit, or else BackupMaxAge= of that unit, or else no limit.",
  },
  {
    name: "ReplicationKey",
    value: "BOOLEAN",
    example: "ReplicationKey=yes",
    format: 7,
    meaning:
      "With Backup= or Restore=: the cluster provides the SSH key %t/flotilla-files/%n/replication.key. Only the standby " +
      "accepts it, and only for this service's snapshots. The templates set this option with follow=cluster.",
  },
  {
    name: "Address",
    value: "IP[/LENGTH] [CARD]",
    example: "Address=192.0.2.50/24",
    format: 6,
    isForPlacement: true,
    meaning:
      "An address that follows this service or socket: it is set on the unit's machine before the unit starts, announced to " +
      "the network, and gone from there before another machine sets it, also when the machine is cut off. Clients need " +
      "no DNS for it. LENGTH is that of its network, else 32 or 128; CARD is the network card (eth1), else the one in " +
      "whose network the address is. If another host answers for it, the unit does not start. May be given several " +
      "times. Implies Exclusive=yes. Not together with Global=.",
  },
  {
    name: "Port",
    value: "NAME:PORT[/udp]...",
    meaning:
      "Ports at which the unit serves, for SRV records where members answer DNS: Port=redis:6379 of app-redis.service is " +
      "found as _redis._tcp.app-redis.flotilla. Nothing is opened, and nothing is checked.",
  },
  {
    name: "Role",
    value: "NAME redis:PORT|http:PORT[/PATH]|exec:COMMAND",
    isForPlacement: true,
    meaning:
      "A role that the unit has while the check succeeds, asked every 0.5 s as HealthCheck= is: where members answer " +
      "DNS, master.redis.flotilla and redis-master.flotilla are those instances of redis@.service that have it. redis: " +
      "knows the roles master and replica, by what ROLE answers. Of several that say that they are master the one that " +
      "has become so last is told; of other roles all are. One that was not heard for 2 s does not count. May be given " +
      "several times. Not together with Global=.",
  },
  {
    name: "Restore",
    value: "UNIT",
    example: "Restore=app-redis.service",
    meaning:
      "This unit brings the data of UNIT, which requires it, back before that starts. flotillactl backup restore leaves " +
      "it the snapshot to take in /run/flotilla-restore/NAME, and it renames that file to NAME.done once it has.",
  },
  {
    name: "OnFailure",
    value: "stay|move",
    example: "OnFailure=move",
    isForPlacement: true,
    meaning:
      "What becomes of the unit once it has failed and systemd does not start it again (see Restart= in [Service]). " +
      "stay: it is left alone until it is started again, and not started elsewhere either when its machine is lost or " +
      "drained. move: it moves to another machine with its group, where it has failed least, after a delay that " +
      "doubles from 1 s to 5 min. So does a service that systemd restarts in vain: after five failures in a " +
      "row, each within 5 min of its start. Failures are remembered until somebody starts the unit. Left out: it stays, " +
      "and is started anew wherever it is placed next. Not the same as OnFailure= in [Unit], which names units to " +
      "start. Not together with Global=.",
  },
  {
    name: "OnFailureLimit",
    value: "N",
    example: "OnFailureLimit=3",
    isForPlacement: true,
    meaning: "After so many moves within an hour OnFailure=move gives the unit up where it is. Default: 3.",
  },
  {
    name: "HealthCheck",
    value: "tcp:PORT|http:PORT[/PATH]|redis:PORT|exec:COMMAND",
    example:
      "HealthCheck=tcp:6379, HealthCheck=http:8080/ready, HealthCheck=redis:6379 or HealthCheck=exec:/usr/bin/check",
    isForPlacement: true,
    meaning:
      "How the leader finds out whether the unit does its work, while it is active: a connection to PORT of 127.0.0.1 " +
      "on its machine, a GET there that is answered with a status from 200 to 399, a PING that redis answers, or a " +
      "command of sh that ends with 0, as root, outside the unit, with its output thrown away. It goes over the " +
      "connection that the leader has: nothing need be open. Units without it are asked nothing. Not together with Global=.",
  },
  {
    name: "HealthInterval",
    value: "TIME",
    example: "HealthInterval=5s, from 500ms to 1h",
    isForPlacement: true,
    meaning:
      "How long after a check the next one begins, from 500ms to 1h; after a failure and until the first success it is " +
      "1 s if that is less. Default: 5s.",
  },
  {
    name: "HealthTimeout",
    value: "TIME",
    example: "HealthTimeout=2s, from 50ms to 1min",
    isForPlacement: true,
    meaning:
      "A check that takes longer has failed, and what it runs is killed. From 50ms to 1min. Default: 2s.",
  },
  {
    name: "HealthRetries",
    value: "N",
    example: "HealthRetries=3, from 1 to 99",
    isForPlacement: true,
    meaning:
      "So many failures in a row make the unit unhealthy; one success makes it healthy again. Default: 3.",
  },
  {
    name: "HealthStartPeriod",
    value: "TIME",
    example: "HealthStartPeriod=30s, at most 1h",
    isForPlacement: true,
    meaning:
      "For so long after the start failures do not count, as long as no check has succeeded. A new leader counts from " +
      "when it sees the unit first. Default: 10s.",
  },
  {
    name: "OnUnhealthy",
    value: "restart|move|none",
    example: "OnUnhealthy=restart, OnUnhealthy=move or OnUnhealthy=none",
    isForPlacement: true,
    meaning:
      "What becomes of an unhealthy unit, besides leaving DNS: it is started anew with what needs it, or it moves to " +
      "another machine with its group, where it has failed least, after a delay that doubles from 1 s to 5 min with " +
      "each failure. Failures are remembered as those of OnFailure= are, together with them; after more than " +
      "OnFailureLimit= of them within an hour it is left as it is. Default: none.",
  },
  {
    name: "Sticky",
    value: "yes|no",
    example: "Sticky=yes",
    isForPlacement: true,
    meaning:
      "Whether a unit that was unloaded and is loaded or started again returns to the machine where it was last, if " +
      "that can take it. Nothing moves back by itself when a machine returns. Default: no. Not together with Global=.",
  },
];

export const flotillaOption = (name: string): DocumentedOption | undefined =>
  flotillaOptionTable.find((option) => option.name === name);
