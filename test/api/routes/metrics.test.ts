import { test } from "uvu";
import * as assert from "uvu/assert";
import { served } from "../served.ts";

test("machines, units, leases, takeovers and requests are counted, under labels that are few", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "a.service": "[Service]\nExecStart=/bin/true\n" });
  await cluster.ask("GET", "/v1/units");
  await cluster.ask("GET", "/v1/units?names=a.service");
  for (const path of ["/v1/frob", "/v1/machines/%FF", "/v1/frob/2"]) await cluster.ask("GET", path);
  await cluster.requests.desire(["a.service"], "inactive", "k1");
  await cluster.pass(1_000);
  await new Promise((resolve) => setTimeout(resolve, 20));

  const { text, headers } = await cluster.ask("GET", "/metrics");
  assert.match(String(headers["content-type"]), "text/plain");

  const values = new Map(text.split("\n").map((line) => line.split(/ (?=[^ ]+$)/) as [string, string]));
  assert.is(values.get("flotilla_raft_leader"), "1");
  assert.is(values.get("flotilla_raft_term"), "2");
  assert.is(values.get('flotilla_machines{status="ready"}'), "2");
  assert.is(values.get('flotilla_machines{status="lost"}'), "0");
  assert.is(values.get('flotilla_units_desired{desired="inactive"}'), "1");
  assert.is(values.get('flotilla_releases_total{proof="stopped"}'), "1");
  assert.is(values.get('flotilla_releases_total{proof="lease-bound"}'), "0");
  assert.is(values.get('flotilla_lease_renewals_total{result="failed"}'), "0");
  assert.is(values.get('flotilla_api_requests_total{method="GET",route="/v1/units",status="200"}'), "2");
  assert.ok(Number(values.get("process_resident_memory_bytes")) > 0);
  assert.ok(Number(values.get("nodejs_eventloop_lag_mean_seconds")) > 0);

  const routes = [...values.keys()].filter((name) => name.startsWith("flotilla_api_requests_total"));
  assert.ok(routes.every((name) => !/frob|FF/.test(name)));
  await cluster.end();
});

test.run();
