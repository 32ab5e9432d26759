import type { FlotillaOption } from "./fleet-option-table.ts";

export const minHealthyTimeOption: FlotillaOption = {
  name: "MinHealthyTime",
  value: "TIME",
  repeat: "replaces",
  example: "MinHealthyTime=30s (at most 1h)",
  format: 9,
  meaning:
    "How long a new revision of a running unit must stay active and healthy before it is accepted. If it fails earlier, it is " +
    "rolled back, and `apply` does not change the remaining instances of its template. Default: 5s for an instance until another " +
    "instance of its template has been accepted with the same definition, and 1s otherwise.",
};

export const failoverDelayOption: FlotillaOption = {
  name: "FailoverDelay",
  value: "TIME",
  repeat: "replaces",
  example: "FailoverDelay=30s (at most 1h)",
  format: 8,
  isForPlacement: true,
  meaning:
    "The unit keeps running, with its mounts and addresses, through a network partition or a loss of quorum of up to this " +
    "length, and its failover is delayed by the same time. A fencing device or a reboot of the machine ends the wait early. A group " +
    "uses the longest delay among its units; its exclusive units restart when that changes. Default: failover_delay in " +
    "cluster.toml; if that is not set, 30s for a service with Data= (less if MaxDataLoss= requires it) and 0 for others.",
};
