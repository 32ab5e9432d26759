import { describeError } from "../../../util/error.ts";
import { type MemberKeys, revokedSshKeys } from "../../cluster/credentials.ts";
import { supports } from "../../format.ts";
import { decideFormat } from "../decisions/reports.ts";
import type { Leader } from "../leader.ts";
import { proposeUntilTaken } from "../propose.ts";
import { agreeOn, createQueue, type Part } from "../queue.ts";

/** Records the keys of members, and removes revoked keys from all machines. */
export function createKeyWatch(context: Leader): Part {
  const { view, log, controllers, consensus } = context;
  /** The keys that this leader has removed from each machine. */
  const taken = new Map<string, string>();

  const note = (): void => {
    if (!supports(view.state, "member-keys")) return;
    for (const { id, announced } of consensus.members()) {
      const { certificate = null, sshKey = null } = announced ?? {};
      const keys: MemberKeys = { certificate, sshKey };
      const isKnown = JSON.stringify(view.state.memberKeys.get(id)?.at(-1)) === JSON.stringify(keys);
      if (isKnown || (certificate === null && sshKey === null)) continue;
      proposeUntilTaken(context, { kind: "member-keys", member: id, keys }).catch((error) =>
        log("info", `could not record the keys of member ${id}: ${describeError(error)}`),
      );
    }
  };
  const take = async (machine: string): Promise<void> => {
    const keys = revokedSshKeys(view.state);
    const wanted = keys.join("\n");
    if (wanted === (taken.get(machine) ?? "")) return;
    const taking = controllers.get(machine)?.link?.dropKeys(keys);
    if (!taking) return;
    taken.set(machine, wanted);
    try {
      const count = await taking;
      if (count > 0) log("notice", "deleted the SSH keys of removed members", { machine });
    } catch (error) {
      taken.delete(machine);
      log("warning", `could not delete the SSH keys of removed members: ${describeError(error)}`, {
        machine,
      });
    }
  };
  const stopListening = consensus.onMembers(note);
  note();
  return {
    look: (machines) => {
      note();
      for (const machine of machines) void take(machine);
    },
    end: stopListening,
  };
}

/** Raises the format of the replicated state when all members understand a newer one. */
export function followFormat(leader: Leader): Part {
  const decide = () => decideFormat(leader.view.state.format, leader.consensus.members());
  const queue = createQueue(leader, agreeOn(leader, decide));
  return { look: () => queue.look(["format"]), end: queue.end };
}
