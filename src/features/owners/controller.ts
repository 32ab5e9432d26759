// An account may have different numeric IDs on each machine, so data that move must change their owner. This part of
// the leader records the IDs of a service's account, and of the other owners of its files, on the machine where it runs.
// It refuses a move to a machine that lacks one of those accounts.

import { isDeepStrictEqual } from "node:util";
import { callByAddress } from "../../core/cluster/machine-names.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { unlessAborted } from "../../core/leader/watchers.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { FlotillaError } from "../../util/error.ts";
import { linkTo } from "../datasets/controller/link.ts";
import { specOf } from "../datasets/decisions/spec.ts";
import { isStopped } from "../datasets/decisions/stopped-backup.ts";
import {
  accountOf,
  createsAccounts,
  dataOwnerOf,
  fileOwnersOf,
  keepsOwnersByName,
  presentOwnersOf,
  sharedMountsOf,
  sharedOwnersOf,
} from "./decisions.ts";
import type { Account, DataOwner } from "./state.ts";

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

async function updateOwner(
  { view, propose }: Leader,
  unit: string,
  change: Partial<DataOwner>,
): Promise<void> {
  const owner = { user: "", group: "", uids: [], gids: [], ...view.state.dataOwners.get(unit), ...change };
  resultOf(await propose({ kind: "data-owner", unit, owner }));
}

/** Records the IDs while the machine can be asked, because they are needed after its loss. */
function recordOwners(leader: Leader): LeaderComponent {
  const { view, controllers } = leader;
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
        await updateOwner(leader, unit, owner);
      }

      answered.set(unit, occasion);
    },
  });
}

/** The machine on which the owners of the service's files can be read now. Its restore unit must have corrected them. */
function machineWithFiles({ view, controllers }: Leader, unit: string): string | undefined {
  const machine = view.homeOf(unit) ?? "";
  const { link, units } = controllers.get(machine) ?? {};
  if (!link || !units) return undefined;
  if (!keepsOwnersByName(view, unit) && sharedMountsOf(view, unit).length === 0) return undefined;

  // Only a running service shows whether it is a container.
  const hasRun = view.state.newestData.get(unit)?.machine === machine && machine in fileOwnersOf(view, unit);
  return units.of(unit).active === "active" || (hasRun && isStopped(view, unit)) ? machine : undefined;
}

/** Returns false if the service runs a container. */
async function readFileOwners(leader: Leader, unit: string, machine: string): Promise<boolean> {
  const { view } = leader;
  const { directory = "", mounts = [] } = specOf(view.catalog, unit);
  const shared = sharedMountsOf(view, unit);
  const question =
    shared.length > 0 ? ["list_users", unit, ...shared] : ["list_owners", unit, directory, mounts.join(":")];
  const owners = await linkTo(leader, machine).listFileOwners(question);
  const { byMachine = {} } = view.state.dataOwners.get(unit) ?? {};

  // An earlier reading may have come before a script started its container, whose IDs must not be translated.
  const next = owners ? { ...byMachine, [machine]: owners } : {};

  // A restore may have begun meanwhile.
  if (machineWithFiles(leader, unit) === machine && !isDeepStrictEqual(next, byMachine)) {
    await updateOwner(leader, unit, { byMachine: next });
  }

  return owners !== undefined;
}

/** A service creates most kinds of files soon after its start, so the pauses between readings grow. */
const PAUSE_MS_MIN = 2_000;
const PAUSE_MS_MAX = 6 * 3_600_000;

/** The pause after reading a large tree is at least this multiple of the time taken. */
const PAUSE_FACTOR = 100;
const QUICK_MS = 2_000;

/** A program such as Mosquitto starts as root and drops its privileges itself, so only its files name its account. */
function recordFileOwners(leader: Leader): LeaderComponent {
  const { view, clock } = leader;
  const readings = new Map<string, { occasion: string; pauseMs: number; nextMs: number }>();

  return createQueue<{ machine: string; occasion: string }>(leader, {
    backoffMs: [PAUSE_MS_MIN, 60_000],
    decide: (unit) => {
      const machine = machineWithFiles(leader, unit);
      if (machine === undefined) {
        readings.delete(unit);
        return {};
      }

      const hasStopped = isStopped(view, unit);
      const occasion = `${view.state.placements.get(unit)?.generation} ${hasStopped}`;
      const last = readings.get(unit);
      if (last?.occasion !== occasion) return { task: { machine, occasion } };
      if (hasStopped || last.nextMs === Infinity) return {};

      const againMs = last.nextMs - clock.now();
      return againMs > 0 ? { againMs } : { task: { machine, occasion } };
    },
    perform: async (unit, { machine, occasion }) => {
      const beganMs = clock.now();
      const hasNames = await readFileOwners(leader, unit, machine);

      const [last, tookMs] = [readings.get(unit), clock.now() - beganMs];
      const pauseMs = last?.occasion === occasion ? Math.min(2 * last.pauseMs, PAUSE_MS_MAX) : PAUSE_MS_MIN;
      const nextMs = clock.now() + pauseMs + PAUSE_FACTOR * Math.max(0, tookMs - QUICK_MS);

      // A later reading could fall between two runs of the container.
      readings.set(unit, { occasion, pauseMs, nextMs: hasNames ? nextMs : Infinity });
    },
  });
}

/** @throws FlotillaError `move-refused` if the target lacks an account that owns files of the service */
async function expectAccounts(leader: Leader, unit: string, to: string): Promise<void> {
  const { view } = leader;
  const machine = machineWithFiles(leader, unit);
  if (machine !== undefined) await readFileOwners(leader, unit, machine);

  const target = view.state.machines.get(to);
  if (!target || createsAccounts(view.catalog.get(unit)?.text ?? "")) return;

  for (const { name, id } of sharedOwnersOf(view, unit)) {
    const [uid] = await linkTo(leader, to).readAccountIds({ user: name, group: "" });
    if (uid === id) continue;

    throw new FlotillaError(
      "move-refused",
      `the user ${name} owns files of ${unit} on shared storage as uid ${id}, but has ${uid === undefined ? "no account" : `uid ${uid}`} ` +
        `on ${callByAddress(target)}; nothing was stopped`,
      { hint: `give that user the uid ${id} on every machine` },
    );
  }

  for (const { kind, name } of presentOwnersOf(view, unit)) {
    const [uid, gid] = await linkTo(leader, to).readAccountIds({ user: "", group: "", [kind]: name });
    if ((kind === "user" ? uid : gid) !== undefined) continue;

    throw new FlotillaError(
      "move-refused",
      `the ${kind} ${name} owns files of ${unit}, but does not exist on ${callByAddress(target)}; nothing was stopped`,
      {
        hint: `create that ${kind} there, for example by installing the same package, or give the files to another`,
      },
    );
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { name: "owners", watches: ["units"], create: recordOwners },
    { label: "fileOwners", watches: ["units"], create: recordFileOwners },
  ],
  prepareMove: async (leader, { to, units }, allowed, { signal }) => {
    for (const unit of allowed === "failover" ? [] : units) {
      await unlessAborted(signal, expectAccounts(leader, unit, to));
    }

    return {};
  },
};
