import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Envelope } from "../../../../src/core/cluster/command.ts";
import { leading } from "../leading.ts";

// One member still runs the first release, which knows format 3: whatever it does not know stays out of the log.

const service = "[Service]\nExecStart=/bin/x\n";

async function scene() {
  const cluster = await leading("m1", "m2");
  cluster.replica.state.format = 3;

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
  assert.ok(newest() <= 3);
});

test("what it does not know is refused, and the refusal says until when", async () => {
  const { leader, newest } = await scene();
  const answer = await leader.propose({ kind: "revoke-member", member: "m1" });
  assert.match(
    answer.ok ? "taken" : answer.message,
    /^this operation requires storage format 5, but the cluster uses format 3 until/,
  );
  assert.ok(newest() <= 3);
});

test.run();
