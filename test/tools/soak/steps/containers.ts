// An administrator's routine work on the machines of a Compose project.
import type { Step } from "./step.ts";

const onEveryMachine = (name: string, ...command: [string, ...string[]]): Step => ({
  name,
  weight: 2,
  fits: ({ isCompose }) => isCompose === true,
  run: async ({ site }) => {
    for (const machine of site.rig.machines) await site.operator.on(machine, ...command);
  },
});

export const containers: readonly Step[] = [
  onEveryMachine("firewall-reload", "systemctl", "restart", "nftables"),
  onEveryMachine("podman-prune", "podman", "system", "prune", "--all", "--force"),
];
