import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer, request } from "node:http";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { countValues } from "../../../src/api/server/body.ts";
import { served } from "../served.ts";

const cluster = await served(["m1"]);
test.after(() => cluster.end());

test("every route that reads JSON refuses too many values before it parses them", async () => {
  // The text is incomplete, so parsing it would give another error.
  const raw = `{"units":[${"{},".repeat(400_000)}`;
  const isFleet = ({ method, path }) => path.startsWith("/fleet/") && /PUT|PATCH/.test(method);
  const routes = cluster.routes.filter((route) => route.body || isFleet(route));
  assert.ok(routes.length > 30);

  for (const { method, path } of routes) {
    const { text } = await cluster.ask(method, path.replace(/:\w+/g, "a.service"), { raw });
    assert.match(text, "exceeds the limit of 300000 JSON values", path);
  }
});

test("values are counted as the parser sees them, whatever the strings contain", async () => {
  const count = (value) =>
    value instanceof Object ? 1 + (Object.values(value).reduce((sum, one) => sum + count(one), 0) || 1) : 1;

  await fc.assert(
    fc.property(fc.jsonValue({ stringUnit: fc.constantFrom(...'"\\,[{ä') }), (value) =>
      assert.is(countValues(Buffer.from(JSON.stringify(value))), count(value)),
    ),
  );
});

test("a request with countless faults gets a short answer", async () => {
  for (const [method, path, body] of [
    [
      "POST",
      "/v1/dry-run",
      { units: [], requests: Array(20).fill({ action: "roll", names: Array(999).fill("") }) },
    ],
    ["PUT", "/fleet/v1/units/a.service", { options: Array(20_000).fill(0) }],
  ]) {
    const { status, text } = await cluster.ask(method, path, { body });
    assert.is(status, 400);
    assert.ok(text.length < 5_000, `${path}: ${text.length}`);
  }
});

test("an anonymous caller is refused before it has sent its body", async () => {
  const server = createServer((...args) => cluster.handle(...args, "loopback")).listen(0, "127.0.0.1");
  await once(server, "listening");

  try {
    for (const { method, path } of cluster.routes.filter(({ method }) => method !== "GET")) {
      const headers = { "Content-Length": 1_000_000 };
      const signal = AbortSignal.timeout(30_000);
      const sent = request({ host: "127.0.0.1", port: server.address().port, method, path, headers, signal });
      sent.write("[");

      const [response] = await once(sent, "response");
      sent.destroy();
      assert.is(response.statusCode, 403, path);
    }
  } finally {
    server.closeAllConnections();
    server.close();
  }
});

test("line endings cost no memory, and a byte-order mark is accepted", () => {
  const module = new URL("../../../src/api/server/body.ts", import.meta.url);
  const script = String.raw`import { parseJson } from "${module}";
    console.log(await parseJson(Buffer.from("\uFEFF" + "\r ".repeat(10e6) + '"parsed"')));`;
  const args = ["--max-old-space-size=150", "--input-type=module", "--eval", script];
  assert.is(String(execFileSync(process.execPath, args, { stdio: "pipe" })), "parsed\n");
});

test.run();
