// An account may have different numeric IDs on each machine, so data that move must change their owner. This part of
// the leader records the IDs of a service's account on the machine where it runs.

import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { accountOf, dataOwnerOf } from "./decisions.ts";
import type { Account } from "./state.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly owners: LeaderComponent;
  }
}

interface Lookup {
  readonly link: MachineLink;
  readonly account: Account;
  /** Changes when the answer may have changed. */
  readonly occasion: string;
}

/** Root's files are never given away. */
const including = (ids: readonly number[] = [], id: number | undefined): readonly number[] =>
  !id || ids.includes(id) ? ids : [...ids, id];

/** Records the IDs while the machine can be asked, because they are needed after its loss. */
function recordOwners(leader: Leader): LeaderComponent {
  const { view, controllers, propose } = leader;
  const answered = new Map<string, string>();
  return createQueue<Lookup>(leader, {
    backoffMs: [2_000, 60_000],
    decide: (unit) => {
      const placement = view.state.placements.get(unit);
      const account = accountOf(view, unit);
      const { link, units } = controllers.get(placement?.machine ?? "") ?? {};

      if (!account || !link || !units) {
        answered.delete(unit);
        return {};
      }

      // The start may create the account.
      const occasion = JSON.stringify([account, placement?.generation, units.of(unit).active === "active"]);
      return answered.get(unit) === occasion ? {} : { task: { link, account, occasion } };
    },
    perform: async (unit, { link, account, occasion }) => {
      const known = dataOwnerOf(view, unit);
      const [uid, gid] = await link.readAccountIds(account);
      const owner = { ...account, uids: including(known?.uids, uid), gids: including(known?.gids, gid) };

      if (owner.uids !== known?.uids || owner.gids !== known.gids) {
        resultOf(await propose({ kind: "data-owner", unit, owner }));
      }

      answered.set(unit, occasion);
    },
  });
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "owners", watches: ["units"], create: recordOwners }],
};
