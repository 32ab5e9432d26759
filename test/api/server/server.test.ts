import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { machinesAnswer } from "../../../src/api/contract/machine.ts";
import { submitAnswer, unitsAnswer } from "../../../src/api/contract/unit.ts";
import { readLocalUnit } from "../../../src/cli/units/local-unit.ts";
import { FlotillaError } from "../../../src/util/error.ts";
import { served } from "../served.ts";

const unit = { name: "a.service", text: "[Service]\nExecStart=/bin/true\n" };

test("units are submitted and read, in the shape that the contract says", async () => {
  const cluster = await served(["m1", "m2"]);
  const sent = await cluster.ask("POST", "/v1/units", { body: { units: [unit], desired: "launched" } });
  assert.is(sent.status, 200);
  assert.is(submitAnswer.parse(sent.json).units[0]?.outcome, "created");

  await cluster.pass(1000);
  const read = await cluster.ask("GET", "/v1/units?names=a.service&text=1");
  const [view] = unitsAnswer.parse(read.json).units;
  assert.equal([view?.current, view?.text], ["launched", unit.text]);
  assert.is(read.headers["content-length"], String(Buffer.byteLength(read.text)));

  machinesAnswer.parse((await cluster.ask("GET", "/v1/machines")).json);
  await cluster.end();
});

test("what a unit only carries reaches its machine byte for byte", async () => {
  const cluster = await served(["m1"]);
  const contents = Buffer.from("\uFEFFa=Zürich\r\nb\rc \x1b[31m\t\n\n\u2028😀 ");
  const directory = mkdtempSync(join(tmpdir(), "flotilla-"));

  try {
    for (const name of ["app.conf", "key"]) writeFileSync(join(directory, name), contents);
    const text = `${unit.text}[X-Flotilla]\nFile=app.conf\nSecret=key\n`;
    const source = join(directory, unit.name);
    const { files } = await readLocalUnit({ name: unit.name, template: undefined }, { text, source });
    const body = { units: [{ name: unit.name, text, files }], desired: "launched" };
    assert.is((await cluster.ask("POST", "/v1/units", { body })).status, 200);

    await cluster.pass(1_000);
    for (const name of ["app.conf", "key"]) {
      const there = cluster.machines["m1"]?.files.get(`/run/flotilla-files/${unit.name}/${name}`);
      assert.is(Buffer.from(there ?? "").toString("hex"), contents.toString("hex"), name);
    }
  } finally {
    rmSync(directory, { recursive: true });
    await cluster.end();
  }
});

test("what is wrong with a request is said with its status and a code", async () => {
  const cluster = await served(["m1"]);

  const codeOf = async (...request: Parameters<typeof cluster.ask>) => {
    const { status, json } = await cluster.ask(...request);
    return `${status} ${json.error.code}`;
  };

  assert.is(await codeOf("GET", "/v1/nothing"), "404 not-found");
  assert.is(await codeOf("PUT", "/v1/units"), "405 method-not-allowed");
  assert.is(await codeOf("DELETE", "/v1/machines/%FF"), "400 path-malformed");
  assert.is(await codeOf("POST", "/v1/units", { raw: "{" }), "400 body-malformed");

  const latin1 = { raw: Buffer.from(JSON.stringify({ units: [{ name: "ä.service", text: "" }] }), "latin1") };
  const { json } = await cluster.ask("POST", "/v1/units", latin1);
  assert.match(json.error.message, "the request is not UTF-8 text");
  assert.is(await codeOf("PUT", "/fleet/v1/units/a.service", latin1), "400 400");
  assert.is(await codeOf("POST", "/v1/units", { body: { units: [] } }), "400 request-invalid");

  const deed = await cluster.ask("POST", "/v1/backups", {
    body: { unit: "a.service", do: "verify", snapshot: "x" },
  });
  assert.is(deed.json.error.message, "snapshot: must be `latest` or a snapshot ID");

  const keyless = { body: { names: ["a.service"] }, headers: { "Idempotency-Key": "1" } };
  assert.is(await codeOf("POST", "/v1/destroy", keyless), "400 key-missing");
  assert.is(await codeOf("POST", "/v1/destroy", { body: { names: ["a.service"] } }), "404 unit-not-found");

  const tooLong = "x".repeat(32 * 1024 * 1024 + 1);
  assert.is(await codeOf("POST", "/v1/units", { raw: tooLong }), "413 body-too-long");

  const body = { raw: "{}", headers: { "Content-Length": 2 } };
  assert.is(await codeOf("GET", "/v1/units", body), "413 body-too-long");
  assert.is(await codeOf("GET", "//"), "400 request-malformed");
  await cluster.end();
});

test("a unit that is named a thousand times is answered once", async () => {
  const cluster = await served(["m1"]);
  await cluster.ask("POST", "/v1/units", { body: { units: [unit] } });

  const names = Array.from({ length: 1000 }, () => unit.name).join(",");
  assert.is((await cluster.ask("GET", `/v1/units?text=1&names=${names}`)).json.units.length, 1);
  await cluster.end();
});

test("a long poll ends in time, also when memory is collected meanwhile", async () => {
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  const cluster = await served(["m1"]);
  const { revision } = (await cluster.ask("GET", "/v1/units")).json;
  const held = cluster.ask("GET", `/v1/units?after=${revision}&wait=0.3`).then(({ status }) => status);

  await sleep(100);
  collect();
  assert.is(await Promise.race([held, sleep(3_000, "no answer")]), 200);
  await cluster.end();
});

test("a long poll is not answered by who leads no more", async () => {
  const cluster = await served(["m1"]);
  const { revision } = (await cluster.ask("GET", "/v1/units")).json;
  const held = cluster.ask("GET", `/v1/units?after=${revision}&wait=10`);
  await sleep(100);

  const lost = new FlotillaError("leadership-lost", "another member leads");
  Object.assign(cluster.consensus, { confirmLeadership: () => Promise.reject(lost) });
  cluster.leader.end();
  assert.is((await held).status, 503);
  await cluster.end();
});

test("a request whose client has left is not passed on again", async () => {
  let count = 0;
  const left = new AbortController();
  const cluster = await served(["m1"], {
    front: {
      leading: () => undefined,
      forward: async (_request, _body, response) => {
        count++;
        left.abort();
        await once(response, "close");
        return false;
      },
    },
  });

  const request = get({ socketPath: cluster.socket, path: "/v1/units", signal: left.signal });
  await once(request, "error");
  await sleep(100);
  assert.is(count, 1);
  await cluster.end();
});

test("without a leader, the hint begins with the mesh if there is one", async () => {
  const machines = new Map();
  const front = { leading: () => undefined, changes: () => ({ machines, answers: new Map() }) };
  const cluster = await served(["m1"], { front });

  const hintWith = async (machine: object): Promise<string> => {
    machines.set("m1", { id: "m1", metadata: {}, ...machine });
    return (await cluster.ask("GET", "/v1/units")).json.error.hint;
  };

  try {
    assert.not.match(await hintWith({ address: "10.77.0.1" }), "mesh");
    assert.match(await hintWith({ address: "10.77.0.1", mesh: "10.77.0.0/16" }), /^the mesh is down/);
    assert.match(await hintWith({ address: "127.0.0.1", mesh: "127.0.0.0/16" }), /^the mesh may be broken/);
  } finally {
    await cluster.end();
  }
});

test.run();
