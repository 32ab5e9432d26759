import { test } from "uvu";
import * as assert from "uvu/assert";
import { unitsAnswer } from "../../../../src/api/contract/unit.ts";
import { explain } from "../../../../src/features/readiness/commands/explanation.ts";
import { describeReady } from "../../../../src/features/readiness/commands/report.ts";
import { readyAnswer } from "../../../../src/features/readiness/routes/contract.ts";
import { whyAnswer } from "../../../../src/features/readiness/routes/why.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { served } from "../../../api/served.ts";

const unit = "app.service";

test("what people find out about the latest snapshot is remembered, and shown until it is good", async () => {
  let problem: FlotillaError | undefined;
  const snapshots = ["11111111", "22222222"].map((short_id, day) => ({
    short_id,
    time: `2026-01-0${day + 1}`,
  }));

  const cluster = await served(["m1"], {
    backup: async (_machine, _by, deed) => {
      if (deed.do === "list") return JSON.stringify(snapshots);
      if (problem) throw problem;
      return "restored 2 files\nchecked: the SQLite database a.db\nchecked: the verify hook\n";
    },
  });

  await cluster.start({
    [unit]: "[Service]\nExecStart=/bin/x\n",
    "save.service": `[Service]\nType=oneshot\nExecStart=/bin/save\n[X-Flotilla]\nBackup=${unit}\n`,
  });

  const verify = async (more = {}) =>
    (await cluster.ask("POST", "/v1/backups", { body: { unit, do: "verify", ...more } })).status;

  const seen = async () => {
    const { units } = unitsAnswer.parse((await cluster.ask("GET", "/v1/units")).json);
    const { backup } = units.find(({ name }) => name === unit) ?? {};
    return backup && [backup.verifiedSnapshot, backup.problem];
  };

  const older = await cluster.ask("POST", "/v1/backups", { body: { unit, do: "verify", snapshot: "1111" } });
  assert.equal(older.json.checked, ["the SQLite database a.db", "the verify hook"]);
  assert.is(await seen(), undefined, "an older snapshot says nothing about the latest");
  assert.is(await verify(), 200);
  assert.equal(await seen(), ["22222222", null]);

  problem = new FlotillaError("backup-timeout", "too long");
  await verify();
  assert.equal(await seen(), ["22222222", null], "a person may have given it too little time");

  problem = new FlotillaError("backup-damaged", "it is damaged", { cause: new Error("key=secret") });
  assert.is.not(await verify(), 200);
  assert.equal(await seen(), ["22222222", "it is damaged"]);

  const ready = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
  assert.match(
    describeReady(ready, 0).join("\n"),
    `backup of ${unit} failed its last verification (it is damaged)`,
  );

  const why = whyAnswer.parse((await cluster.ask("GET", `/v1/units/${unit}/why`)).json);
  assert.match(explain(why, [], 0).join("\n"), "it is damaged. The last verified snapshot is 22222222.");

  const { text } = await cluster.ask("GET", "/metrics");
  assert.match(text, `flotilla_backup_verification_failed{unit="${unit}"} 1`);
  assert.not.match(cluster.replica.snapshot(), "key=secret");
  await cluster.end();
});

test.run();
