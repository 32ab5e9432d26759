import { test } from "uvu";
import * as assert from "uvu/assert";
import { z } from "zod";
import { served } from "./served.ts";

test("every route is in the OpenAPI document and on the page, with its role and its schemas", async () => {
  const cluster = await served(["m1"]);
  const { json } = await cluster.ask("GET", "/v1/openapi.json");
  const page = await cluster.ask("GET", "/v1/docs");
  assert.match(String(page.headers["content-type"]), "text/html");
  assert.not.match(page.text, /<script|https?:\/\//);

  const ids = new Set<string>();
  for (const { method, path, role, body, answer } of cluster.routes) {
    const operation = json.paths[path.replaceAll(/:([A-Za-z]+)/g, "{$1}")]?.[method.toLowerCase()];
    assert.ok(operation, `${method} ${path}`);
    assert.is(operation["x-flotilla-role"], role);
    assert.is(operation.requestBody !== undefined, body !== undefined);
    assert.is(
      typeof answer !== "string" && "application/json" in operation.responses[200].content,
      typeof answer !== "string",
    );
    assert.ok(page.text.includes(`<code>${path}</code>`), path);
    ids.add(operation.operationId);
  }

  assert.is(ids.size, cluster.routes.length);
  assert.is(Object.values(json.paths as object).flatMap((methods) => Object.keys(methods)).length, ids.size);
  await cluster.end();
});

test("the schemas are those that check requests, and answers are as they say", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "a.service": "[Service]\nExecStart=/bin/true\n" });

  const { json } = await cluster.ask("GET", "/v1/openapi.json");
  const submit = json.paths["/v1/units"].post;
  const key = submit.parameters.find(({ name }: { name: string }) => name === "Idempotency-Key");
  assert.equal([key.in, key.required, key.schema.format], ["header", true, "uuid"]);
  assert.equal(submit.requestBody.content["application/json"].schema.required, ["units"]);

  // Whatever is asked for without parameters is answered as the route's schema has it.
  let checked = 0;
  for (const { method, path, answer } of cluster.routes) {
    if (method !== "GET" || path.includes(":") || !(answer instanceof z.ZodType)) continue;
    if (path === "/v1/restore") continue;

    const { status, json: given } = await cluster.ask("GET", path);
    assert.is(status, 200, path);

    answer.parse(given);
    checked++;
  }

  assert.ok(checked > 12, String(checked));
  await cluster.end();
});

test.run();
