// The members' part of the evidence before a request treats a machine as gone (lease.md, rule 28). The client adds what
// workstation.ts finds.

import { systemClock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { isObeying } from "../cluster/machines.ts";
import type { Leader } from "../leader/leader.ts";
import { expectHostKey } from "../machine/probes/probe.ts";

/** @throws FlotillaError `machine-alive` while any member reaches the machine */
export async function expectSilence({ signOfLife }: Leader, machine: string): Promise<void> {
  const heard = await signOfLife(machine);
  if (heard !== undefined) throw notDead(machine, heard);
}

export const notDead = (machine: string, signOfLife: string): FlotillaError =>
  new FlotillaError("machine-alive", `the machine may still be running: ${signOfLife}`, {
    at: machine,
    hint: "power off the machine first, or move its units away with flotillactl machine remove",
  });

/**
 * A broken mesh hides a machine from every member, and the caller may have no route to it either.
 * @throws FlotillaError `machine-alive`
 */
export async function refuseIfReachedPublicly({ view: { state } }: Leader, id: string): Promise<void> {
  const machine = state.machines.get(id) ?? state.leftLeases.get(id)?.machine;
  const address = machine?.publicAddress;
  if (!machine || !address) {
    return;
  }

  const [{ status }] = await Promise.allSettled([
    expectHostKey({ target: { ...machine, address }, clock: systemClock }),
  ]);
  if (status === "fulfilled") {
    const name = machine.name ?? machine.address;
    throw new FlotillaError(
      "machine-alive",
      `${name} answers the leader at ${address}, so its units would run twice`,
      {
        hint: "if only the network has failed, repair it; otherwise power the machine off, and repeat this command",
      },
    );
  }
}

/**
 * Nothing can run twice after such a request, so only an answer refuses it, unlike the confirmation of a death. A reinstalled
 * machine answers too, but has no data left.
 * @throws FlotillaError `machine-alive`
 */
export async function refuseIfReached(leader: Leader, id: string, risk: string): Promise<void> {
  const machine = leader.view.state.machines.get(id);
  if (!machine || isObeying(machine) || leader.controllers.get(id)?.isReplaced) {
    return;
  }

  const reports = await leader.reach([id], undefined, undefined, true);
  const [member] = [...reports].find(([, report]) => report[id] === "banner") ?? [];
  if (member !== undefined) {
    const name = machine.name ?? machine.address;
    throw new FlotillaError("machine-alive", `${name} answers member ${member}, so ${risk}`, {
      hint: `flotillactl list-machines shows why the leader cannot use ${name}; correct that, or power the machine off and repeat this command`,
    });
  }
}
