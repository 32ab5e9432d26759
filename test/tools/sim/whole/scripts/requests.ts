// Each stop, restart and release takes effect exactly once, also on a unit that systemd has started, while leaders die and
// their connections are cut in the middle of it.

import { leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { restart } from "../accidents.ts";
import { isLeading } from "../stage.ts";
import { scripted, type Tools } from "./script.ts";

const service = (name: string, unit: string, more: string) => ({
  name: `${name}.service`,
  text: `[Unit]\n${unit}\n[Service]\nExecStart=/bin/${name}\n${more}\n`,
});

const units = (exclusive: string) => ({
  app: service("app", "Wants=cache.service", `[X-Flotilla]\nExclusive=${exclusive}`),
  agent: service("agent", "PartOf=app.service\nAfter=app.service", "[X-Fleet]\nMachineOf=app.service"),
  cache: (version: number) =>
    service(
      "cache",
      `Description=${version}`,
      `[X-Fleet]\nMachineOf=app.service\n[X-Flotilla]\nExclusive=${exclusive}`,
    ),
});

/** Kills the leader, or cuts it off from the machine in one or both directions, while a request is being carried out. */
async function disturb(tools: Tools, machine: string): Promise<void> {
  const { members, world, wait } = tools;
  const leader = members.find(isLeading)!;
  const kind = Math.floor(world.random() * 4);

  await wait(world.random() ** 3 * 400);

  if (kind === 0) {
    return restart(leader, 1_000, tools);
  }

  if (kind !== 1) {
    world.cuts.cut(leader.id, machine);
  }

  if (kind !== 2) {
    world.cuts.cut(machine, leader.id);
  }

  await wait(200);
  restart(leader, 1_000, tools);
  await wait(2_000);
  world.cuts.heal();
}

async function play(tools: Tools, exclusive: string): Promise<void> {
  const { operators, world, wait, serving, hostOf, expect, members, leader } = tools;
  const { app, agent, cache } = units(exclusive);

  await operators.submit(cache(0), "loaded", Infinity);
  await operators.submit(agent, "launched", Infinity);
  await operators.submit(app, "launched", Infinity);

  const host = await serving(cache(0));
  await serving(agent);

  const names = [app.name, agent.name, cache(0).name];
  const cells = () => [...host.boot!.systemd.cells()];
  const starts = () => names.map((name) => cells().find((cell) => cell.name === name)?.starts ?? 0);

  /** `expected` has the number of starts that the request causes, for each of `names`. */
  const request = async (what: string, order: () => Promise<unknown>, expected: readonly number[]) => {
    await expect(
      "stuck: no leader",
      () => members.some(isLeading) && leader().controllers.get(host.id)?.units,
    );

    const before = starts();

    await Promise.all([order(), disturb(tools, host.id)]);
    await wait(25_000);

    const found = starts().map((count, index) => count - before[index]!);

    if (found.join() !== expected.join()) {
      world.judge.object(`request: ${what} started ${names.join()} ${found.join()} times`);
    }
  };

  for (let version = 1; version <= 2; version++) {
    await request("a release", () => operators.submit(cache(version), undefined, Infinity), [0, 0, 1]);
    await serving(cache(version));

    await request("a restart", () => operators.restart(app.name, Infinity), [1, 1, 0]);
    await request("a stop", () => operators.stop(cache(0).name, Infinity), [0, 0, 0]);

    if (hostOf(cache(version))) {
      world.judge.object("request: a stop was lost");
    }

    await request("a start", () => operators.desire(app.name, "launched", Infinity), [0, 0, 1]);
    await serving(cache(version));
  }
}

/** A loaded global service runs only where its user is, after a move, a failover and a destroy. */
async function playDepartures(tools: Tools, exclusive: string): Promise<void> {
  const { operators, serving, hostsOf, expect, wait, cutOff, members } = tools;
  const address = service("address", "", "[X-Fleet]\nGlobal=true");
  const shop = service(
    "shop",
    "Requires=address.service\nAfter=address.service",
    `[X-Flotilla]\nExclusive=${exclusive}`,
  );
  const idsOf = (unit: typeof shop): string =>
    hostsOf(unit)
      .map(({ id }) => id)
      .join();

  const expectTogether = async (after: string, count: number): Promise<void> => {
    await wait(25_000);
    await expect(
      `request: after ${after}, the address is not with its user`,
      () => members.some(isLeading) && hostsOf(shop).length === count && idsOf(address) === idsOf(shop),
    );
  };

  await operators.submit(address, "loaded", Infinity);
  await operators.submit(shop, "launched", Infinity);

  const first = await serving(shop);
  await Promise.all([operators.move(shop.name, undefined, Infinity), disturb(tools, first.id)]);
  await expectTogether("a move", 1);

  const absence = cutOff(await serving(shop), 120_000);
  await expect("stuck: no failover", () => hostsOf(address).length === 2, 110_000);
  restart(members.find(isLeading)!, 1_000, tools);
  await absence;
  await expectTogether("a failover", 1);

  const last = await serving(shop);
  await Promise.all([operators.destroy(shop.name, Infinity), disturb(tools, last.id)]);
  await expectTogether("a destroy", 0);
}

const scene = (script: typeof play, exclusive: string) =>
  scripted([], (tools) => script(tools, exclusive), {
    members: [1, 3],
    lease: () => leaseParameters({ ttlMs: 30_000 }),
  });

export const requestScripts = {
  requests: scene(play, "no"),
  "exclusive-requests": scene(play, "yes"),
  "pulled-in": scene(playDepartures, "no"),
  "exclusive-pulled-in": scene(playDepartures, "yes"),
};
