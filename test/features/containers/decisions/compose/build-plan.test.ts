import { test } from "uvu";
import * as assert from "uvu/assert";
import { planBuilds } from "../../../../../src/features/containers/decisions/compose/build-plan.ts";
import { convert } from "./project.ts";

const built = (dockerfile: string, image?: string, more = {}) => ({
  image,
  build: { dockerfile_inline: dockerfile.replaceAll("$", () => "$$"), ...more },
});

/** The tags of each build, in order. */
function plan(services: object): string[] {
  const { builds } = convert({ "compose.yaml": JSON.stringify({ services }) });
  return planBuilds(builds, ({ inline }) => inline).map(({ tags }) =>
    [...tags].join(" ").replaceAll("localhost/shop-", ""),
  );
}

test("a base image is built first, and gets the name by which it is used", () => {
  const app = built("FROM scratch", "base");
  for (const cron of [
    built("FROM base"),
    built("from --platform=linux/amd64 \\\n  base as base"),
    built('ARG FIRST="base"\nFROM $FIRST'),
    built(`ARG FIRST=other\nFROM \${FIRST}`, undefined, { args: { FIRST: "base" } }),
    built("FROM scratch\nCOPY --from=base /a /a"),
    built("FROM first", undefined, { additional_contexts: { first: "docker-image://base" } }),
  ]) {
    assert.equal(plan({ cron, app }), ["app base", "cron"], cron.build.dockerfile_inline);
  }

  assert.equal(plan({ cron: built("FROM shop-app:latest"), app: built("FROM scratch") }), [
    "app shop-app:latest",
    "cron",
  ]);
});

test("no other image of the user is replaced", () => {
  assert.equal(plan({ a: built("FROM scratch", "base"), b: built("FROM x AS base\nFROM base") }), ["a", "b"]);
  assert.equal(plan({ a: built("FROM nginx", "nginx"), b: built("FROM nginx\nUSER 1") }), ["a", "b"]);
  assert.equal(plan({ a: built("FROM two", "one"), b: built("FROM one", "two") }), ["a", "b"]);
});

test("equal definitions are built once", () => {
  const [a, c] = [built("FROM scratch"), built("FROM scratch", undefined, { args: ["A=1"] })];
  assert.equal(plan({ a, b: a, c }), ["a b", "c"]);
});

test.run();
