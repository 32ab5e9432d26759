import { test } from "uvu";
import * as assert from "uvu/assert";
import { coreCommands } from "../../../../src/core/cluster/apply.ts";
import type { Envelope } from "../../../../src/core/cluster/command.ts";
import { floorFormat, formats } from "../../../../src/core/format.ts";
import { checkUnit } from "../../../../src/core/leader/requests/checks.ts";
import { leading } from "../leading.ts";

// One member still runs the release at the floor: whatever it does not know stays out of the log.

const service = "[Service]\nExecStart=/bin/x\n";

async function scene() {
  const cluster = await leading("m1", "m2");
  cluster.replica.state.format = floorFormat;

  const { consensus } = cluster;
  const written: Envelope[] = [];
  const { propose } = consensus;

  Object.assign(consensus, {
    propose: (data: string) => {
      written.push(JSON.parse(data));
      return propose(data);
    },
  });

  const newest = () => Math.max(...written.map(({ format = 1 }) => format));
  return { ...cluster, newest };
}

test("what it knows goes on: start, replace, restart, move, stop, destroy", async () => {
  const { start, requests, pass, home, newest, replica, machines } = await scene();
  const once = service.replace("[Service]", "[Service]\nType=oneshot");
  const app = `${service}[X-Flotilla]\nAfter=db.service\n`;
  await start({ "app.service": app, "db.service": service, "once.service": once });
  assert.is(home("app.service") === undefined, false);

  await start({ "app.service": app.replace("/bin/x", "/bin/y") });
  await requests.restart(["db.service"], "r");
  await requests.move("db.service", undefined, "m");
  await pass(2_000);
  machines[home("app.service") ?? ""]?.become("app.service", "failed");
  await pass(5_000);
  await requests.desire(["app.service", "db.service"], "loaded", "s");
  await requests.destroy(["db.service", "app.service"], "d");
  await pass(1_000);
  assert.is(replica.state.placements.has("app.service"), false);
  assert.ok(newest() <= floorFormat);
});

test("what it does not know is refused, and the refusal says until when", async () => {
  const { leader, newest } = await scene();
  Object.assign(coreCommands["hand-over"], { format: formats.max });
  const answer = await leader
    .propose({ kind: "hand-over", to: "m1", gains: [] })
    .finally(() => delete coreCommands["hand-over"].format);

  const needs = `storage format ${formats.max}, but the cluster uses format ${floorFormat}`;
  assert.match(answer.message, `${needs} until every member is upgraded`);
  assert.throws(
    () => checkUnit({ flotilla: { format: formats.max }, attachments: [] }, undefined, floorFormat),
    new RegExp(needs),
  );
  assert.ok(newest() <= floorFormat);
});

test.run();
