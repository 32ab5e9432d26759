import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { served } from "./api/served.ts";
import { missing, testUnless } from "./needs.ts";

const read = (name) => readFileSync(new URL(`../templates/monitoring/${name}`, import.meta.url), "utf8");

/** The names of metrics in all expressions, without the suffixes of a histogram. */
const namesIn = (text) =>
  new Set([...text.matchAll(/\b(flotilla_\w+?|process_\w+?)(?:_bucket)?(?=[^\w])/g)].map(([, name]) => name));

test("the alert rules and the dashboard ask for metrics that members have", async () => {
  const cluster = await served(["m1"]);
  const { text } = await cluster.ask("GET", "/metrics");
  await cluster.end();

  const known = new Set([...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name));
  const dashboard = JSON.parse(read("grafana.json"));
  const expressions = dashboard.panels.flatMap(({ targets }) => targets.map(({ expr }) => expr)).join("\n");

  for (const asked of [namesIn(read("alerts.yml")), namesIn(expressions)]) {
    assert.ok(asked.size > 5);
    assert.equal(
      [...asked].filter((name) => !known.has(name)),
      [],
    );
  }
});

testUnless(missing("promtool"))("the alert rules fire in the worst cases", () => {
  const cases = fileURLToPath(new URL("alerts.test.yml", import.meta.url));
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", cases], { encoding: "utf8" });
  assert.is(status, 0, stdout + stderr);
});

test.run();
