import { test } from "uvu";
import * as assert from "uvu/assert";
import { leaseParameters } from "../../../src/core/lease/bound.ts";
import type { ReadyAnswer } from "../../../src/features/readiness/routes/contract.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

// What `ready` foretells of the loss of a machine, and what then happens; and what `why` says of it.

const scene = await openScene(import.meta.url);
const { expect, write, ctl } = scene;
const AWAY_MS_MAX = 20_000;

const service = ["[Service]", "ExecStart=/bin/sleep infinity"];

test("a mount that the next machine could not make is found out before", async () => {
  write("mnt-odd.mount", "[Mount]", "What=tmpfs", "Type=tmpfs");
  const odd = write("odd.service", "[Unit]", "RequiresMountsFor=/mnt/odd", ...service);
  await expect("start", odd.replace("odd.service", "mnt-odd.mount"), odd);
  assert.is((await ctl(["ready"])).code, 0);

  const home = await scene.home("odd.service");
  const others = scene.rig.machines.filter((machine) => machine !== home);
  for (const machine of others) await machine.exec("touch", "/mnt/odd");

  const { code, stdout } = await ctl(["ready", home.name]);
  assert.is(code, 1);
  assert.match(stdout, /cannot mount mnt-odd\.mount on \S+: \/mnt\/odd is not a directory/);

  for (const machine of others) await machine.exec("rm", "/mnt/odd");
  await expect("destroy", "odd.service", "mnt-odd.mount");
});

test("each unit goes where it was foretold, after about as long", async () => {
  await expect("load", unitFile("mnt-data.mount"));
  const slow = ["[Service]", "ExecStartPre=/bin/sleep 2", "ExecStart=/bin/sleep infinity"];
  const db = write("db.service", "[Unit]", "RequiresMountsFor=/mnt/data", ...slow);
  const instances = [1, 2, 3].map((i) => `web@${i}.service`);
  await expect("submit", write("web@.service", ...service));

  const askedAtMs = performance.now();
  await expect("start", db, ...instances);

  const commandMs = performance.now() - askedAtMs;
  const home = await scene.home("db.service");
  const { machines }: ReadyAnswer = JSON.parse(await expect("ready", home.name, "--json"));
  const [loss] = machines;
  assert.ok(loss && loss.takeoverMs > 3_500 && loss.takeoverMs < 7_000, String(loss?.takeoverMs));

  const group = loss.groups.find(({ units }) => units.includes("db.service"));
  assert.ok(group?.startMs && group.startMs > 1_900 && group.startMs <= commandMs, String(group?.startMs));

  // The longest wait for the lease that the leader announces.
  let waitMs = 0;
  await home.kill();

  await waitUntil(AWAY_MS_MAX, "db.service runs elsewhere", async () => {
    const unit = await scene.unit("db.service").catch(() => undefined);
    waitMs = Math.max(waitMs, 1000 * Number(/ in ([\d.]+) s/.exec(unit?.pending ?? "")?.[1] ?? 0));

    const active = await scene.whereActive("db.service");
    return (
      active.length > 0 && unit?.machine?.address !== home.address && unit?.observed[0]?.active === "active"
    );
  });

  // The prediction counts from the last renewal before `ready`, and the cut may come sooner after another one. The age of a
  // renewal depends on the host's load, and only the TTL limits it.
  const limitMs = loss.takeoverMs + leaseParameters().ttlMs;
  assert.ok(waitMs > 0 && waitMs <= limitMs, `waits ${waitMs} ms, foretold ${loss.takeoverMs} ms`);

  for (const { units, to } of loss.groups) {
    for (const unit of units) assert.is((await scene.home(unit)).address, to?.address, unit);
  }

  const why = await expect("why", "db.service");
  assert.match(why, /^db\.service is running on /);
  assert.match(why, new RegExp(`It left ${home.name} because its machine was lost`));
  assert.match(why, new RegExp(`${home.name}: status: the machine is lost`));
});

test.run();
