// Hands stopped units to their machine. They are staged there first, then destroyed in the cluster, and only then
// installed, so that no service is enabled while the cluster could still start it. A repeated request finds the staged
// units, and finishes the work.

import pLimit from "p-limit";
import { callByAddress } from "../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import {
  checkedDestroyCommand,
  proposeInTurn,
  type RequestContext,
} from "../../core/leader/requests/requests.ts";
import { unlessAborted } from "../../core/leader/watchers.ts";
import { isOurs, isRunning } from "../../core/reconcile/plan.ts";
import { isPart } from "../../core/unit/unit.ts";
import { sleep } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { linkTo } from "../datasets/controller/link.ts";
import { derivedNames, isDerived } from "../datasets/options/data.ts";
import { leavingWith } from "./decisions.ts";

/** The units that one machine gets. */
export interface Share {
  readonly machine: string;
  readonly names: readonly string[];
  /** Those that it starts. */
  readonly launched: readonly string[];
}

const refused = (message: string, hint: string): FlotillaError =>
  new FlotillaError("keep-refused", message, { hint: `nothing was changed; ${hint}` });

/** The arguments of hand-back.sh. */
const entriesOf = ({ view }: Leader, { machine, names, launched }: Share): string[] =>
  names.flatMap((name) => {
    const data = view.state.newestData.get(name);
    const hasRun = data?.machine === machine && data.stay > 0;
    return [`${launched.includes(name) ? "launched" : "loaded"}:${name}`, ...(hasRun ? [`ran:${name}`] : [])];
  });

/** Says which machine would get which units. Changes nothing. @throws FlotillaError `keep-refused`, `machine-away` */
export async function planHandBack(leader: Leader, given: readonly string[]): Promise<Share[]> {
  const { view } = leader;
  const { state, catalog } = view;
  const names = leavingWith(view, given).filter((name) => !isDerived(name));
  checkedDestroyCommand(
    view,
    names.filter((name) => !isPart(name)),
  );

  for (const name of names) {
    const [home, data] = [view.homeOf(name), state.newestData.get(name)?.machine];
    if (home === undefined || (data ?? home) !== home) {
      throw refused(`${name} is not on a machine with its data`, `first run flotillactl start ${name}`);
    }

    if (state.moves.has(name) || state.units.get(name)?.trial) {
      throw refused(`${name} is changing`, "wait until it runs");
    }
  }

  // A service that was only stopped, perhaps by an interrupted run of this command, is meant to run too.
  const isStartedByOthers = (name: string): boolean =>
    [...catalog.wanters(name)].some((other) => names.includes(other));
  const isLaunched = (name: string): boolean =>
    !catalog.get(name)?.runsOnce &&
    (state.units.get(name)?.desired === "launched" || !isStartedByOthers(name));

  const shares = [...new Set(names.flatMap((name) => view.homeOf(name) ?? []))].map((machine) => {
    const own = names.filter((name) => view.homeOf(name) === machine);
    return { machine, names: own, launched: own.filter(isLaunched) };
  });

  for (const share of shares)
    await linkTo(leader, share.machine).handBack(["check", ...entriesOf(leader, share)]);
  return shares;
}

/** Stages the stopped units on their machines, and destroys them. With `undo`, the machines get none of the cluster's files. */
export async function stageAndDestroy(
  { leader }: RequestContext,
  shares: readonly Share[],
  verb: "stage" | "undo",
  key: string,
): Promise<void> {
  const { view, controllers } = leader;
  const names = [...new Set(shares.flatMap((share) => share.names))].filter((name) => !isPart(name));
  const generations = (): string => names.map((name) => view.state.placements.get(name)?.generation).join();
  const before = generations();

  // The copy of the data would lack the writes of a service that has run meanwhile.
  const expectStopped = (): void => {
    const runs = (name: string): boolean => {
      const seen = controllers.get(view.homeOf(name) ?? "")?.units?.of(name);
      return (
        view.state.units.get(name)?.desired === "launched" || (!!seen && isOurs(seen) && isRunning(seen))
      );
    };

    if (generations() !== before || names.some((name) => name.endsWith(".service") && runs(name))) {
      throw refused(`${names.join(", ")} did not stay stopped`, "run the command again");
    }
  };

  // The original must run again, even if a machine without it or its data fails. That machine later disables its own unit.
  const needed = [
    ...shares.filter(({ launched }) => launched.length > 0).map(({ machine }) => machine),
    ...names.flatMap((name) => [view.homeOf(name), view.state.newestData.get(name)?.machine]),
  ];

  const tryOn = (machine: string, work: () => Promise<unknown>): Promise<unknown> =>
    work().catch((error) => {
      if (verb !== "undo" || needed.includes(machine)) throw error;
      leader.log("warning", `the adoption was not undone: ${describeError(error)}`, { machine });
    });

  try {
    expectStopped();

    // An interrupted run may have staged the units on a machine that they have left since. That would start them too.
    await Promise.all(
      [...view.state.machines.keys()].map((id) =>
        tryOn(id, async () => controllers.get(id)?.link?.handBack(["discard", ...names])),
      ),
    );

    for (const share of shares) {
      await tryOn(share.machine, async () =>
        linkTo(leader, share.machine).handBack([verb, ...entriesOf(leader, share)]),
      );
    }

    expectStopped();
  } catch (error) {
    await Promise.allSettled(
      shares.map(async (one) => linkTo(leader, one.machine).handBack(["discard", ...one.names])),
    );
    throw error;
  }

  await proposeInTurn(leader, key, () => checkedDestroyCommand(view, names));
}

const POLL_MS = 100;

/** Installs and starts the destroyed units wherever they are staged. Returns those machines with their units. */
export async function installStaged(
  leader: Leader,
  given: readonly string[],
  signal: AbortSignal,
): Promise<Omit<Share, "launched">[]> {
  const { view, controllers, clock } = leader;
  const inTurn = pLimit(1);

  const installOn = async (machine: MachineRecord): Promise<Omit<Share, "launched">[]> => {
    const names = (await controllers.get(machine.id)?.link?.handBack(["find", ...given])) ?? [];
    if (names.length === 0) return [];

    const isInstalled = (name: string): boolean => {
      const units = controllers.get(machine.id)?.units;
      if (!units) throw new FlotillaError("machine-away", `${callByAddress(machine)} is not connected`);
      return view.state.placements.has(name) || isOurs(units.of(name));
    };

    // A final backup may still read the dataset.
    const all = names.flatMap((name) => [name, ...Object.values(derivedNames(name))]);
    while (all.some(isInstalled)) await unlessAborted(signal, sleep(clock, POLL_MS));

    // Otherwise `data delete` would offer the files of a running service, and another adoption would prefer older ones.
    await inTurn(async () => {
      for (const unit of names.filter((name) => view.state.newestData.has(name))) {
        resultOf(await leader.propose({ kind: "forget-dataset", unit }));
      }
    });

    await linkTo(leader, machine.id).handBack(["install", ...names]);
    return [{ machine: machine.id, names }];
  };

  // A machine that fails must not keep the service down on another one.
  const results = await Promise.allSettled([...view.state.machines.values()].map(installOn));
  return results.flatMap((result) => {
    if (result.status === "rejected") throw result.reason;
    return result.value;
  });
}
