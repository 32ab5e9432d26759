import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { expectStatedLimits } from "../../src/bootstrap/unstated-limits.ts";
import { systemClock } from "../../src/util/clock.ts";
import { describeError } from "../../src/util/error.ts";
import { served } from "../api/served.ts";

const service = (name: string, ...lines: string[]) => ({
  name: `${name}.service`,
  text: `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/var/lib/${name}\n${lines.join("\n")}\n`,
  files: [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=x\n" }],
});

const refusalOf = (client, file = {}) =>
  expectStatedLimits({ file, signal: new AbortController().signal }, client).then(() => "", describeError);

test("an upgrade needs the key only for services with Data= that state no limit", async () => {
  const cluster = await served(["m1", "m2"]);
  try {
    const client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });
    const submit = (unit) =>
      cluster.requests.submit([unit], { desired: "loaded", replace: false }, unit.name);
    cluster.replica.state.format = 18;

    await submit(service("own", "DataBackup=/srv/own", "MaxDataLoss=0"));
    assert.is(await refusalOf(client), "");

    await submit(service("db", "DataBackup=/srv/db"));
    assert.match(await refusalOf(client), /no limit is stated: db.service$/);
    assert.is(await refusalOf(client, { max_data_loss: "0" }), "");

    cluster.replica.state.format = 19;
    assert.is(await refusalOf(client), "");
  } finally {
    await cluster.end();
  }
});

test("a cluster that does not answer is upgraded only with the key", async () => {
  const client = { call: () => Promise.reject(new Error("no leader")) };
  assert.match(await refusalOf(client), /cannot check .*no leader/);
  assert.is(await refusalOf(client, { max_data_loss: "5min" }), "");
});

test.run();
