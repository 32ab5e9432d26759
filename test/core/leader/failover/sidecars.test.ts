import { test } from "uvu";
import * as assert from "uvu/assert";
import { movingTo } from "../../../../src/core/schedule/wanted.ts";
import { type Leading, leading } from "../leading.ts";

const [db, side] = ["shop-db.service", "shop-side.service"];
const plain = (more = ""): string => `[Service]\nExecStart=/bin/run\n[X-Flotilla]\nExclusive=yes\n${more}\n`;

const container = (name: string, more = ""): string =>
  plain(`[Unit]\nDescription=Service ${name} of Compose project shop\nRequires=shop.service\n${more}`);

const project = (ofSide = "", ofDb = ""): Record<string, string> => ({
  "shop.service": plain("[Service]\nType=oneshot\nRemainAfterExit=yes"),
  [db]: container("db", ofDb),
  [side]: container("side", ofSide),
});

const pair = (ofSide: string): Record<string, string> => ({ [db]: plain(), [side]: plain(ofSide) });
const published = "[X-Container]\nPublishPort=127.0.0.1:80:80";

/** Starts the units on m1. On the `unfit` machines, the `crashing` units exit a moment after each start. */
async function scene(units: Record<string, string>, unfit: string[], crashing = [side]): Promise<Leading> {
  const cluster = await leading("m1", "m2", "m3");
  for (const id of unfit) {
    const { link, become, active } = cluster.machines[id];
    const { start } = link;

    const cycle = (unit: string, state: string): void => {
      if (active.get(unit) === "inactive") return;

      become(unit, state);
      if (state === "active") cluster.clock.after(300, () => cycle(unit, "auto-restart"));
      else cluster.clock.after(1_000, () => cycle(unit, "active"));
    };

    link.start = async (unit) => {
      const result = await start(unit);
      if (crashing.includes(unit)) cycle(unit, "active");
      return result;
    };
  }

  await cluster.start(units);
  await cluster.pass(30_000);
  return cluster;
}

const pathOf = ({ replica }: Leading): string =>
  replica.state.stays
    .get(db)
    .map(({ machine }) => machine)
    .join(" ");

async function failOver(cluster: Leading): Promise<string> {
  cluster.cutOff("m1");
  await cluster.pass(120_000);
  return pathOf(cluster);
}

async function move(cluster: Leading, unit = db): Promise<string> {
  await Promise.all([cluster.requests.move(unit, "m2", "move"), cluster.pass(20_000)]);
  assert.is(movingTo(cluster.leader.view, db), undefined);
  return pathOf(cluster);
}

const everywhere = ["m1", "m2", "m3"];

for (const [what, units, unfit] of [
  ["a container that nothing depends on", project(), ["m2"]],
  ["a sidecar with MachineOf=", pair(`[X-Fleet]\nMachineOf=${db}`), ["m2"]],
  ["a sidecar with WantedBy=", pair(`[Unit]\nRequires=${db}\n[Install]\nWantedBy=${db}`), ["m2"]],
  ["a container that was failing already", project(published), everywhere],
  ["a dependency that was failing already", project("", `[X-Flotilla]\nAfter=${side}`), everywhere],
  ["a service that was failing already", pair(`[Unit]\nRequires=${db}`), everywhere],
]) {
  test(`${what} does not continue a failover`, async () =>
    assert.is(await failOver(await scene(units, unfit)), "m1 m2"));
  test(`${what} does not revert a move`, async () =>
    assert.is(await move(await scene(units, unfit)), "m1 m2"));
}

for (const [what, units, crashing] of [
  ["a container with a published port", project(published)],
  ["a container in the machine's network", project("[X-Container]\nNetwork=host")],
  ["a container with data", project("[X-Container]\nVolume=/var/lib/flotilla-compose/shop/volumes/a:/a")],
  ["a container that another depends on", project("", `After=${side}`)],
  ["a container beside a job", project("", "[Service]\nType=oneshot\nRemainAfterExit=yes")],
  ["the failure of all containers", project(), [db, side]],
  ["an application that requires its database", pair(`[Unit]\nRequires=${db}`)],
]) {
  test(`${what} continues a failover, and reverts a move`, async () => {
    assert.is(await failOver(await scene(units, ["m2"], crashing)), "m1 m2 m3");
    assert.is(await move(await scene(units, ["m2"], crashing)), "m1 m2 m1");
  });
}

test("an earlier failure is remembered when another unit continues the failover", async () => {
  const cluster = await scene(project(published, published), everywhere);
  cluster.machines.m2.results.set(`start ${db}`, "failed");
  cluster.machines.m3.results.set(`start ${side}`, "failed");
  assert.is(await failOver(cluster), "m1 m2 m3");
});

test("a move is still reverted for a service beside one that was failing", async () => {
  const cluster = await scene(project("", published), everywhere);
  cluster.machines.m2.results.set(`start ${db}`, "failed");
  assert.is(await move(cluster), "m1 m2 m1");
});

test("a move is reverted for the sidecar that the user has named", async () => {
  assert.is(await move(await scene(pair(`[X-Fleet]\nMachineOf=${db}`), ["m2"]), side), "m1 m2 m1");
});

test("a running service is not stopped to try a machine again", async () => {
  assert.is(await failOver(await scene(project(published), ["m2", "m3"])), "m1 m2 m3");
});

test("a move names the units that were failing before it", async () => {
  const { requests, pass } = await scene(project(), everywhere);
  const [moved] = await Promise.all([requests.move(db, "m2", "move"), pass(1_000)]);
  assert.equal(moved.failing, [side]);
});

test.run();
