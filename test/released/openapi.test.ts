import "../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openApi } from "../../src/api/openapi.ts";
import { localRoutes } from "../../src/api/routes/local.ts";
import { createReplica } from "../../src/core/cluster/apply.ts";
import type { Consensus } from "../../src/core/raft/consensus.ts";
import { configSchema } from "../../src/daemon/config.ts";
import { createMemberReports } from "../../src/daemon/member-reports.ts";
import { createMonitor } from "../../src/daemon/monitor/monitor.ts";
import { createNames } from "../../src/features/dns/controller.ts";
import { systemClock } from "../../src/util/clock.ts";
import { silentLog } from "../../src/util/log.ts";
import { routes } from "../api/leader-routes.ts";
import { broken, type OpenApi } from "./openapi.ts";
import { latest } from "./release.ts";

/** Every route of a member; none of them is asked anything here. */
function allRoutes() {
  const replica = createReplica(systemClock);

  // A timer of the name service asks for the status.
  const consensus = { status: () => ({}) } as Consensus;
  const leading = () => undefined;
  const metrics = { text: async () => "", contentType: "" };
  const names = createNames({ consensus, replica, leading, credentials: undefined });
  const config = configSchema.parse({ data_dir: "/nonexistent" });

  const monitor = createMonitor(config, undefined, undefined, undefined, undefined, {
    consensus,
    replica,
    leading,
    clock: systemClock,
    log: silentLog,
  });

  const others = [
    ...routes,
    createMemberReports(consensus, replica, undefined).route,
    names.route,
    monitor.route,
  ];

  const local = { consensus, replica, leading, metrics, cluster: "c", clock: systemClock };
  return [...others, ...localRoutes(local, others)];
}

const offered = JSON.parse(latest.text("openapi.json")) as OpenApi;
const text = JSON.stringify(openApi(allRoutes()));
const today = () => JSON.parse(text);

test(`the requests and answers of ${latest.version} are still valid`, () => {
  assert.equal(broken(offered, today()), []);
});

test("what is broken is named", () => {
  const now = today();
  delete now.paths["/v1/lease"].post;

  const units = now.paths["/v1/units"];
  const taken = units.post.requestBody.content["application/json"].schema;
  delete taken.properties.replace;
  taken.properties.reason = { type: "string" };
  taken.required.push("reason");
  taken.properties.desired.enum.pop();

  const answer = units.get.responses[200].content["application/json"].schema;
  const unit = answer.properties.units.items;
  delete unit.properties.hash;
  unit.properties.description.type = ["string", "null"];
  unit.required = unit.required.filter((name: string) => name !== "type");

  // New ones are welcome.
  unit.properties.more = { type: "string" };
  assert.equal(broken(offered, now).sort(), [
    "GET /v1/units answers 200 application/json.units[].description may be null now",
    "GET /v1/units answers 200 application/json.units[].hash is missing",
    "GET /v1/units answers 200 application/json.units[].type may be left out now",
    "POST /v1/lease is missing",
    'POST /v1/units takes.desired is never "launched" now',
    "POST /v1/units takes.reason has to be given now",
    "POST /v1/units takes.replace is missing",
  ]);
});

test.run();
