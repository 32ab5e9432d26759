import type { Client } from "../api/client/client.ts";
import type { MachineView } from "../api/contract/machine.ts";
import { keyComment } from "./authorized-keys.ts";
import type { Preparation } from "./plan.ts";
import { forEachMachine, type Run } from "./run.ts";
import { authorizeKeys, dropFormerSshKey } from "./run-steps.ts";
import type { Site } from "./site.ts";

/**
 * Ends the rotation of SSH keys. Once every machine has accepted the leader's new key, members and machines remove the former keys.
 * Until then both are valid, and the missing machines are reported.
 */
export async function retireSshKeys(
  run: Run,
  client: Client,
  sites: readonly Site[],
  machines: readonly MachineView[],
  steps: readonly Preparation[],
): Promise<void> {
  const { file, report } = run;
  const took = ({ machine }: Site) =>
    steps.some(({ on, kind }) => on === machine.name && kind === "take-ssh-key");
  const holders = sites.filter((site) => site.survey.formerSshKey !== undefined || took(site));
  if (holders.length === 0) return;
  const refusing = await machinesRefusing(client, sites, machines);
  const failed = file.machines.map(({ name }) => name).filter((name) => report.hasFailed(name));
  const waiting = [...new Set([...failed, ...refusing])];
  if (waiting.length > 0) {
    report.warn("cluster", {
      message: `the old SSH keys remain valid, because ${waiting.join(", ")} may not accept the new keys yet`,
      hint: "run bootstrap again when these machines are reachable; on machines not listed in cluster.toml, add the members' keys manually",
    });
    return;
  }
  const keys = await forEachMachine(run, holders, async ({ connection, machine }) => ({
    key: await dropFormerSshKey(connection),
    comment: keyComment(file.name, machine.name),
  }));
  await forEachMachine(run, sites, ({ connection }) => authorizeKeys(connection, keys));
  for (const { machine } of holders) report.changed(machine.name, "remove the old SSH key");
}

/** Machines that do not accept the leader's present key, or that this run has not visited. */
async function machinesRefusing(
  client: Client,
  sites: readonly Site[],
  machines: readonly MachineView[],
): Promise<string[]> {
  const refusals = machines.map(async ({ id, address, port, user }) => {
    const site = sites.find(({ facts }) => facts.machineId === id);
    const answer = await client
      .call("POST /v1/machines/probe", { body: { address, port, user } })
      .catch(() => undefined);
    return site && answer?.machineId === id ? [] : [site?.machine.name ?? address];
  });
  return (await Promise.all(refusals)).flat();
}
