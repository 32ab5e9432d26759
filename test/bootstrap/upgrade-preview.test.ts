import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { previewRestore, previewUpgrade } from "../../src/bootstrap/upgrade-preview.ts";
import { decodeBackup } from "../../src/core/cluster/snapshot-file.ts";
import { systemClock } from "../../src/util/clock.ts";
import { describeError } from "../../src/util/error.ts";
import { served } from "../api/served.ts";
import { latest, release090, release0120, releases } from "../released/release.ts";

const service = (name: string, ...lines: string[]) => ({
  name: `${name}.service`,
  text: `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/var/lib/${name}\n${lines.join("\n")}\n`,
  files: [{ kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=x\n" }],
});

const runWith = (file: object) => ({
  file,
  report: createReport(() => {}, 0),
  signal: new AbortController().signal,
});

const refusalOf = (client, file = {}, run = runWith(file)) =>
  previewUpgrade(run, client).then(() => "", describeError);

/** The warnings about a recorded cluster to which `added` units belong too. */
function warningsOf(release, limit: string, added = {}, files = []): string[] {
  const restore = decodeBackup(release.text("snapshot"), release.commit);
  for (const [name, text] of Object.entries(added)) restore.state.units.set(name, { name, text, files });

  const run = { ...runWith({ max_data_loss: limit }), restore };
  previewRestore(run);
  for (const { unit, message } of run.report.warnings) assert.ok(message.startsWith(`${unit} `), message);
  return run.report.warnings.map(({ message }) => message);
}

function expectLines(lines: readonly string[], ...patterns: RegExp[]): void {
  assert.is(lines.length, patterns.length, lines.join("\n"));
  for (const [index, pattern] of patterns.entries()) assert.match(lines[index], pattern);
}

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

  const run = runWith({ max_data_loss: "5min" });
  assert.is(await refusalOf(client, run.file, run), "");
  assert.match(run.report.warnings[0].message, /cannot check .*no leader/);
});

test("names the services of the latest release's cluster that will behave differently, and no others", () => {
  expectLines(
    warningsOf(latest, "5min"),
    /^ledger.service will fail over only if it loses at most 5min .* MaxDataLoss=600s$/,
    /^notes.service will fail over only if /,
    /^pg@.service will take the password of postgres from its file/,
    /^scratch.service will not leave the machine that has \/var\/lib\/scratch.* DataStandby=yes/,
    /^shop-cache.service will not run again .* if it exits with 0.* restart: unless-stopped/,
    /^shop-migrate.service will not run again /,
    /^shop.service will admit other networks and hosts only to its published ports/,
  );

  const waiting = warningsOf(latest, "0").filter((line) => line.includes("will wait for its failed machine"));
  assert.equal(
    waiting.map((line) => line.split(".")[0]),
    ["diary", "ledger", "notes", "redis", "shop"],
  );
  assert.match(waiting.at(-1), /set x-flotilla.max_data_loss: 300s$/);
});

test("names timers, routed ports, corrected templates and a project's bind mount", () => {
  expectLines(
    warningsOf(release0120, "5min").filter((line) => !line.includes("max_data_loss")),
    /^app-redis.service will be refused by the next apply until it has a password/,
    /^mix-report.timer will be exclusive/,
    /^site@1.service will admit only the cluster's machines to its routed port 8101/,
    /^site@2.service .* 8102/,
    /^store.service will be refused /,
  );

  assert.match(warningsOf(release090, "5min").join("\n"), /^photos-web.service will not leave .*x-flotilla/m);
});

test("names faults, replicas and a backup that nothing restores, but no unit whose owner has taken the step", () => {
  const unit = (...lines: string[]) => `[Service]\nExecStart=/bin/x\n${lines.join("\n")}\n`;
  const added = {
    "new-a@.service": unit("[X-Flotila]", "Exclusive=yes"),
    "new-a@1.service": unit("[X-Flotila]", "Exclusive=yes"),
    "new-b.service": unit(),
    "new-b-backup.service": unit(
      "Type=oneshot\nEnvironment=BACKUP_DIRECTORY=/srv/b",
      "[X-Fleet]\nMachineOf=new-b.service\n[X-Flotilla]\nBackup=new-b.service",
    ),
    "new-c@.service": unit("[Unit]", "X-ComposeProject=new", "X-ComposeService=c"),
    "new-cache.service": unit("StateDirectory=cache", "[X-Flotilla]", "MaxDataLoss=infinity"),
    "new-pinned.service": unit("StateDirectory=pinned", "[X-Fleet]", `MachineID=${"a".repeat(32)}`),
    "new-open.service": unit("IPAddressAllow=any", "[X-Flotilla]", "Port=http:81", "Route=open.example.com"),
    "new-twice.timer": "[Timer]\nOnCalendar=daily\n[X-Flotilla]\nExclusive=no\n",
  };

  expectLines(
    warningsOf(latest, "5min", added).filter((line) => line.startsWith("new-")),
    /^new-a@.service will keep running, but its next change is refused .*new-a@.service:\d.*X-Flotilla/,
    /^new-b.service will wait for its failed machine, because no unit restores its backup/,
    /^new-c@.service will get a network of its own/,
  );
});

test("announces a restart for a byte-order mark, which apply removes", () => {
  const added = {
    "new.service":
      "[Service]\nExecStart=/bin/x\nEnvironmentFile=/run/flotilla-files/%n/a.env\n[X-Flotilla]\nFile=a.env\n",
  };

  const linesFor = (text: string) =>
    warningsOf(latest, "5min", added, [{ kind: "file", name: "a.env", text, mode: 0o644 }]).filter((line) =>
      line.startsWith("new."),
    );

  expectLines(linesFor("\uFEFFA=1\n"), /will be restarted by the next apply.* a\.env/);
  expectLines(
    linesFor("\uFEFFA=1\nexport B=2\n"),
    /will be restarted/,
    /correct a.env:2: [^;]*; remove that word$/,
  );
  expectLines(linesFor("\uFEFF# comment\nA=1\n"));
});

test("tells a Redis group that a master without a replica will refuse writes", () => {
  const added = {
    "new@.service": "[Unit]\nDescription=Redis group new, instance %i\n[Service]\nExecStart=/bin/x\n",
  };
  assert.match(warningsOf(latest, "5min", added).join("\n"), /^new@.service .*min_replicas=0/m);
});

test("names no derived unit in the cluster of any release", () => {
  const lines = releases.flatMap((release) => warningsOf(release, "0"));
  assert.ok(lines.length > 0);
  assert.equal(
    lines.filter((line) => line.startsWith("flotilla-")),
    [],
  );
});

test.run();
