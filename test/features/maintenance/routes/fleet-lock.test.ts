import { createHash } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { findProblems } from "../../../../src/api/contract/health.ts";
import { callerOf } from "../../../../src/api/server/caller.ts";
import type { TokenRecord } from "../../../../src/core/cluster/credentials.ts";
import { machineOfClient, zincatiIdOf } from "../../../../src/features/maintenance/routes/fleet-lock.ts";
import { served } from "../../../api/served.ts";
import { machine } from "../../../core/cluster/state.ts";

const headers = { "fleet-lock-protocol": "true" };

test("an updater gets its turn once its units have moved, and nobody else does until it gives it back", async () => {
  const cluster = await served(["m1", "m2", "m3"]);
  const { start, home, pass, replica } = cluster;

  const ask = async (path: string, id: string, more: object = headers) => {
    const body = { client_params: { id, group: "default" } };
    const asked = cluster.ask("POST", path, { body, headers: { ...more } });

    for (let n = 0; n < 10; n++) {
      await new Promise((resolve) => setTimeout(resolve, 10));
      await pass(1_000);
    }

    return asked;
  };

  await start({ "x.service": "[Service]\nExecStart=/bin/x\n" });
  const first = home("x.service") ?? "";
  const [second = ""] = ["m1", "m2", "m3"].filter((id) => id !== first);
  assert.is((await ask("/v1/pre-reboot", first)).status, 200);
  assert.is.not(home("x.service"), first);
  assert.is((await ask("/v1/pre-reboot", first)).status, 200);

  const overdue = async () => {
    const { machines } = (await cluster.ask("GET", "/v1/machines")).json;
    const problems = findProblems({ leader: "m1", members: [], machines, units: [], volumes: [] });
    return problems.filter(({ kind }) => kind === "reboot-overdue").map((problem) => problem.machine.id);
  };

  assert.equal(await overdue(), []);
  replica.state.events.findLast(({ kind }) => kind === "reboot-turn").at -= 30 * 60_000;
  assert.equal(await overdue(), [first]);

  const taken = await ask("/v1/pre-reboot", second);
  assert.equal(
    [taken.status, taken.json],
    [409, { kind: "reboot-turn-taken", value: `machine ${first} holds the reboot slot` }],
  );
  assert.is((await ask("/v1/steady-state", second)).status, 200);
  assert.is(replica.state.rebootTurn?.machine, first);
  assert.is((await ask("/v1/steady-state", first)).status, 200);
  assert.is(replica.state.rebootTurn, null);

  cluster.machines[home("x.service") ?? ""]?.become("x.service", "failed");
  const unwell = await ask("/v1/pre-reboot", second);
  assert.equal([unwell.status, unwell.json.kind], [409, "not-well"]);
  assert.match(unwell.json.value, "x.service failed");

  const unknown = await ask("/v1/pre-reboot", "m9");
  assert.equal([unknown.status, unknown.json.kind], [404, "machine-not-found"]);

  const redirected = await ask("/v1/pre-reboot", second, {});
  assert.equal([redirected.status, redirected.json.kind], [400, "header-missing"]);
  assert.is(replica.state.rebootTurn, null);
  await cluster.end();
});

test("Zincati's id is the one that systemd-id128 derives from that of the machine", () => {
  const id = "0123456789abcdef0123456789abcdef";
  assert.is(zincatiIdOf(id), "583627a932274834a8ebd99f4ed41c0d");

  const machines = [machine("m1"), machine("m2", { id, name: "w1" })] as never[];
  for (const client of [id, "583627a9-3227-4834-a8eb-d99f4ed41c0d", "w1", "192.0.2.50"]) {
    assert.is(machineOfClient(machines, client)?.id, id, client);
  }
});

test("a token may be the password of a URL", () => {
  const secret = "s3cret:with-colon";
  const sha256 = createHash("sha256").update(secret).digest("hex");
  const token: TokenRecord = { name: "w1", role: "reboot", sha256, createdAt: 0, expiresAt: null };

  const callWith = (authorization: string) =>
    callerOf({ headers: { authorization }, socket: {} as never }, "anybody", [token], 0);

  const basic = (text: string) => `Basic ${Buffer.from(text).toString("base64")}`;
  assert.is(callWith(basic(`flotilla:${secret}`)).role, "reboot");
  assert.is(callWith(`Bearer ${secret}`).role, "reboot");
  assert.throws(() => callWith(basic("flotilla:wrong")), /no such token/);
});

test.run();
