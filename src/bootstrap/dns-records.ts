// Reports the DNS records that the operator must change after bootstrap has added or removed machines.

import type { Client } from "../api/client/client.ts";
import { adviseOnRecords, type MachineChange } from "../features/proxy/commands/dns-advice.ts";
import type { Run } from "./run.ts";

export async function reportRecords(
  run: Run,
  client: Client,
  action: MachineChange["action"],
  machines: readonly (MachineChange["machine"] & { readonly publicAddress?: string | undefined })[],
): Promise<void> {
  const changes = machines.map((machine) => {
    const listed = run.file.machines.find(({ address }) => address === machine.address);
    const publicAddress = listed
      ? listed.publicAddress
      : (machine.publicAddress ?? run.savedPublicAddress(machine.address));
    return { action, machine, publicAddress };
  });

  for (const message of await adviseOnRecords(client, changes)) {
    run.report.warn("cluster", { message });
  }
}
