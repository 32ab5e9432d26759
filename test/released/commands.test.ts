import { execFileSync, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildClient, runClient } from "../cli/flotillactl.ts";
import { latest, release090 } from "./release.ts";
import { checkOut, root } from "./source.ts";

// The client and the leader of the latest release, built from git, and those of this version answer the same read-only commands about
// the recorded cluster. A difference would break a script.

const SERVER = "test/released/serve-snapshot.ts";
const release = checkOut(latest, SERVER);
execFileSync(process.execPath, ["src/build/bundle.mjs"], { cwd: release });

async function serve(cwd: string): Promise<string> {
  // The cluster that 0.10.0 recorded has no Compose project.
  const args = [SERVER, release090.path("snapshot")];
  const server = spawn(process.execPath, args, { cwd, stdio: ["pipe", "pipe", "inherit"] });
  test.after(() => void server.stdin.end());
  for await (const socket of createInterface(server.stdout)) return `unix://${socket}`;
  throw new Error(`the leader in ${cwd} did not start`);
}

const [formerLeader, leader] = await Promise.all([serve(release), serve(root)]);
const client = await buildClient();
test.after(() => client.remove());

async function runBoth(line: string): Promise<[former: string, now: string]> {
  const [former, now] = await Promise.all([
    runClient(`${release}/bin/flotillactl`, line.split(" "), { endpoint: formerLeader }),
    runClient(client.file, line.split(" "), { endpoint: leader }),
  ]);
  assert.is(now.exitCode, former.exitCode, now.stderr);
  assert.is(former.stdout === "", line.endsWith("absent"), former.stderr);
  return [former.stdout, now.stdout];
}

/** Without the ages, which depend on the time of the run, and without the order of rows. */
const rowsOf = (text: string): string[] =>
  text
    .replace(/\d[\d.]* ?(ms|s|min|m|h|d)\b( \d+ ?(s|min|m|h)\b)?/g, "SPAN")
    .split("\n")
    .map((row) => row.split(/\s+/).join(" "))
    .sort();

function keysOf(value: unknown, at = ""): string[] {
  if (value === null) return [];
  if (typeof value !== "object") return [`${at}: ${typeof value}`];
  if (Array.isArray(value)) return value.flatMap((item) => keysOf(item, `${at}[]`));

  return Object.entries(value).flatMap(([key, item]) => [`${at}.${key}`, ...keysOf(item, `${at}.${key}`)]);
}

const documentsIn = (text: string): unknown[] => text.split(/^(?=[{[])/m).map((one) => JSON.parse(one));

const tables = [
  ...["list-machines", "list-units", "list-unit-files", "list-volumes", "data list", "token list", "ps"],
  ...[
    "list-units photos",
    "list-unit-files tally",
    "history photos",
    "history --contents photos",
    "ps photos",
  ],
  "logs --tail 100 photos",
];

const withoutJson = [
  ...["list-units photos.service --no-legend --fields active", "cat photos", "status photos", "status diary"],
  ...["list-units absent", "status absent"],
];

/** Their sentences may change. */
const reports = [
  "cluster status --check",
  "ready",
  "why photos",
  "why crashy",
  "events",
  "lease",
  "member list",
];

/** Intended differences; empty this after a release. The recorded service with local state now waits, and so leaves no directory behind. */
const absentKeys = {
  ready: ["[].machines[].groups[].data[].directory", "[].machines[].groups[].data[].directory: string"],
};

for (const line of [...tables, ...withoutJson]) {
  test(`${line} has the status and the rows of ${latest.version}`, async () => {
    const [former, now] = await runBoth(line);
    assert.equal(rowsOf(now), rowsOf(former));
  });
}

for (const line of [...tables, ...reports]) {
  test(`${line} --json has the status and the keys of ${latest.version}`, async () => {
    const [former, now] = (await runBoth(`${line} --json`)).map(documentsIn);
    const keys = new Set(keysOf(now));
    assert.equal(
      [...new Set(keysOf(former))].filter((key) => !keys.has(key)),
      absentKeys[line] ?? [],
    );

    if (tables.includes(line)) assert.is(now.flat().length, former.flat().length);
  });
}

test("a project has one state and one machine, as in 0.7.0", async () => {
  const [, now] = await runBoth("list-units photos --no-legend --fields active,machine-name");
  assert.match(now, /^active\s+m\d\n$/);
});

test.run();
