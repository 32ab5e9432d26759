/** Scripts that are older than the rule that ShellCheck must accept every script, by folder. Do not add new scripts. */
const names: Readonly<Record<string, string>> = {
  "src/bootstrap/scripts": "change-back control-service survey switch-release unpack wait-for-name",
  "src/build": "package prepare",
  "src/cli/commands": "completion-bash completion-zsh",
  "src/core/lease": "common guard session session-start setup",
  "src/core/machine/files": "read remove scratch-files write",
  "src/core/machine/probes": "check cluster-traces mount-users",
  "src/core/machine/ssh": "bridge revoked-keys",
  "src/core/machine/systemd": "shutdown",
  "src/features/addresses/scripts": "address",
  "src/features/containers/scripts": "quadlet",
  "src/features/datasets/scripts": "btrfs-copy mark-data read-stay",
  "src/features/dns/scripts": "links resolver watch-links",
  "src/features/maintenance/scripts": "needs-reboot reboot",
  "src/features/volumes/scripts": "ask attach find-driver mount-check storage-look",
  "src/features/volumes/scripts/drivers": "drbd ebs gluster loop",
  "test/e2e/fixtures": "standin-daemon",
  "test/released/removed-templates/btrfs": "btrfs-copy",
  "test/tools/rig": "fence_rig supervise-uml",
};

export const uncheckedScripts: readonly string[] = Object.entries(names).flatMap(([folder, list]) =>
  list.split(" ").map((name) => `${folder}/${name}.sh`),
);
