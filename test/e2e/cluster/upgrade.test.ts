import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../src/api/client/client.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { FlotillaError } from "../../../src/util/error.ts";
import { count } from "../../tools/demo/counter.ts";
import { knockEverywhere } from "../../tools/demo/find-redis.ts";
import { flotillactl, unitFile } from "../../tools/rig/cluster.ts";
import { currentVersion, type Edit, makeRelease, ofVersion } from "../../tools/rig/release.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// Members are replaced under a redis that somebody writes to all the time: by another version, by one that does not start.

const scene = await openScene(import.meta.url, "", [], { releases: ["bookworm", "trixie"] });
const { rig, expect } = scene;
const redis = "app-redis.service";
const clusterFile = `${rig.directory}/operator/cluster.toml`;
const rolledBack = `Rolled back to ${currentVersion}-[0-9a-f]{12}$`;

interface Outcome {
  readonly exitCode: number | null;
  readonly changes: readonly string[];
  readonly failures: readonly string[];
}

type Said = { readonly about: string; readonly what?: string; readonly message?: string };

async function bootstrap(program: string, ...args: string[]): Promise<Outcome> {
  const { exitCode, stdout, stderr } = await start(program, ["bootstrap", clusterFile, "--json", ...args]);
  if (stdout === "") throw new Error(stderr);

  const result: Record<"changes" | "failures", Said[]> = JSON.parse(stdout);
  const inWords = (all: Said[]) => all.map(({ about, what, message }) => `${about}: ${what ?? message}`);
  return { exitCode, changes: inWords(result.changes), failures: inWords(result.failures) };
}

/** Another release of this very Flotilla; gives its flotillactl. */
const releaseWith = (name: string, edit: Edit) => makeRelease(`${rig.directory}/${name}`, edit);

/** Runs `work` while redis counts visits; it must be the same process throughout, and lose none of them. */
async function undisturbed<T>(work: () => Promise<T>): Promise<T> {
  const home = await scene.home(redis);
  const before = await startOf(home, redis);
  let [lastMs, longestMs] = [0, 0];

  const counting = count(knockEverywhere([home.address]), ({ atMs }) => {
    if (lastMs > 0) longestMs = Math.max(longestMs, atMs - lastMs);
    lastMs = atMs;
  });

  const result = await work().finally(counting.stop);
  console.log(`  ${counting.visits()} visits, longest pause between two ${Math.round(longestMs)} ms`);
  assert.is(await startOf(home, redis), before, "redis was restarted");
  assert.is(counting.lost(), 0);
  assert.ok(counting.visits() > 20, "redis was visited");
  return result;
}

/** The flotillactl of the release that runs. */
let release = flotillactl;

const versions = async () => {
  const { members } = await scene.client().call("GET /v1/members");
  return members.map(({ version, role }) => ({ version, role }));
};

test("the story", async () => {
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));

  // With the default TTL exclusive units outlive a change of leaders only while the rig's host is not busy.
  await expect("lease", "--ttl=30000");
  await sleep(systemClock, 3_000); // Until every machine has been renewed so.
  await scene.untilWhole();
});

test("a release that does not start: the first member goes back to the one before, no other is touched", async () => {
  const broken = releaseWith("broken", (text, file) =>
    file === "flotillad.js" ? `throw new Error("no such syscall");\n${text}` : text,
  );

  const leader = await scene.leader();
  const { exitCode, changes, failures } = await undisturbed(() => bootstrap(broken));
  assert.is(exitCode, 1);
  assert.equal(changes, []);

  const [first, ...others] = failures;
  assert.match(
    first ?? "",
    new RegExp(`^m\\d: failed to restart flotillad: .*no such syscall. ${rolledBack}`),
  );
  assert.is(others.length, 2);

  for (const other of others) {
    assert.match(other, /^m\d: flotillad was not restarted, because the restart of m\d failed/);
  }

  assert.is(await scene.leader(), leader);
  assert.equal(new Set((await versions()).map(({ version }) => version)), new Set([currentVersion]));

  for (const machine of rig.machines) {
    assert.is(await machine.exec("systemctl", "is-active", "flotillad"), "active\n");
  }
});

test("the next version, with a newer format: one member after another, the leader last", async () => {
  const format = (await scene.client().call("GET /v1/version")).formats.inForce;
  release = releaseWith("next", (text) =>
    ofVersion("99.0.0")(text).replace(/(var formats = \{ min: \d+, max: )\d+/, `$1${format + 1}`),
  );

  const leader = (await scene.leader()).name;
  const { changes, failures } = await undisturbed(() => bootstrap(release));
  assert.equal(failures, []);

  const restarts = changes.filter((change) => change.endsWith(": restart flotillad"));
  assert.is(restarts.length, 3);
  assert.is(restarts.at(-1), `${leader}: restart flotillad`);
  assert.is.not((await scene.leader()).name, leader);
  assert.equal(new Set((await versions()).map(({ version }) => version)), new Set(["99.0.0"]));

  for (const machine of rig.machines) {
    assert.is((await scene.client(machine).call("GET /v1/version")).formats.inForce, format + 1);
  }

  assert.match(await expect("member", "list"), /99\.0\.0/);
});

test("certificates, their CA and SSH keys are made anew under it, and the old ones are worth nothing afterwards", async () => {
  const state = `${rig.directory}/operator/rig.flotilla`;

  const read = () => ({
    ca: readFileSync(`${state}/ca.crt`, "utf8"),
    cert: readFileSync(`${state}/operator.crt`, "utf8"),
    key: readFileSync(`${state}/operator.key`, "utf8"),
  });

  const [machine] = rig.machines;
  const authorized = () => machine?.exec("grep", "-c", "flotilla rig", "/root/.ssh/authorized_keys");
  const old = read();
  const oldKeys = await machine?.exec("grep", "flotilla rig", "/root/.ssh/authorized_keys");
  const { exitCode, changes, failures } = await undisturbed(() => bootstrap(release, "--rotate", "all"));
  assert.equal([exitCode, failures], [0, []]);
  assert.is(changes.filter((change) => change.endsWith(": restart flotillad")).length, 9);
  assert.equal(
    changes.filter((change) => change.endsWith(": remove the old SSH key")).length,
    rig.machines.length,
  );
  assert.is((await scene.client().call("GET /v1/members")).members.length, 3);
  assert.is(read().ca.split("BEGIN CERTIFICATE").length, 2);

  const host = machine?.address ?? "";

  const codeOf = (tls: typeof old) =>
    createClient({ endpoint: { kind: "https", host, port: 7401, tls }, clock: systemClock })
      .call("GET /v1/version")
      .then(
        () => "good",
        (error: FlotillaError) => error.code,
      );

  assert.is(await codeOf(read()), "good");
  assert.is(await codeOf(old), "endpoint-untrusted");
  assert.is.not(await codeOf({ ...old, ca: read().ca }), "good");
  assert.is(await authorized(), "3\n");

  const newKeys = await machine?.exec("grep", "flotilla rig", "/root/.ssh/authorized_keys");
  for (const line of (oldKeys ?? "").trim().split("\n")) assert.not(newKeys?.includes(line));
  assert.equal((await bootstrap(release)).changes, []);
});

test("the version before: it does not understand the data, and the newer one stays", async () => {
  const { exitCode, failures } = await undisturbed(() => bootstrap(flotillactl));
  assert.is(exitCode, 1);
  assert.match(failures[0] ?? "", new RegExp(rolledBack));
  assert.equal(new Set((await versions()).map(({ version }) => version)), new Set(["99.0.0"]));
});

test.run();
