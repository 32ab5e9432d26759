/** Scripts that are older than the rule that ShellCheck must accept every script, by folder. Do not add new scripts. */
const names: Readonly<Record<string, string>> = {
  "src/address": "address",
  "src/bootstrap": "change-back control-service survey switch-release unpack wait-for-name",
  "src/build": "package prepare",
  "src/cli/verbs": "completion-bash completion-zsh",
  "src/data": "btrfs-copy",
  "src/lease": "common guard session session-start setup",
  "src/machine/data": "mark-data mount-users read-stay",
  "src/machine/dns": "links resolver watch-links",
  "src/machine/files": "read remove scratch-files write",
  "src/machine/probes": "check cluster-traces",
  "src/machine/ssh": "bridge renice-sshd revoked-keys",
  "src/machine/systemd": "needs-reboot quadlet reboot shutdown",
  "src/volume": "ask attach find-driver mount-check storage-look",
  "src/volume/drivers": "drbd ebs gluster loop",
  templates: "btrfs-copy",
  "test/e2e/fixtures": "standin-daemon",
  "test/tools/rig": "fence_rig supervise-uml",
};

export const uncheckedScripts: readonly string[] = Object.entries(names).flatMap(([folder, list]) =>
  list.split(" ").map((name) => `${folder}/${name}.sh`),
);
