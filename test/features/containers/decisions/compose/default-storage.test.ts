import "../../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { convert } from "./project.ts";

const project = "services: { db: { image: redis, volumes: ['data:/data'] } }\nvolumes: { data: }\n";

const unitOf = (cluster, more = "") =>
  convert({ "compose.yaml": project + more }, {}, {}, cluster).files.find(
    ({ name }) => name === "shop.service",
  ).text;

test("a new project gets the cluster's storage, unless it states its own", () => {
  assert.match(unitOf({}), "DataStandby=yes");
  assert.match(unitOf({ prefersSync: true }), "DataStandby=sync");
  assert.match(unitOf({ prefersSync: true }, "x-flotilla: { standby: true }"), "DataStandby=yes");
});

test("a new default changes no deployed project", () => {
  for (const prefersSync of [true, false]) {
    const text = unitOf({ prefersSync });
    assert.is(unitOf({ prefersSync: !prefersSync, deployed: new Map([["shop.service", text]]) }), text);
  }
});

test("a size that is stated later changes nothing else", () => {
  const text = unitOf({ prefersSync: true });
  const cluster = { prefersSync: true, deployed: new Map([["shop.service", text]]) };
  assert.is(
    unitOf(cluster, "x-flotilla: { standby: sync 9G }"),
    text.replace("DataStandby=sync", "DataStandby=sync 9G"),
  );
});

test.run();
