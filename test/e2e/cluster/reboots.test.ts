import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Visit } from "../../tools/demo/counter.ts";
import { observe } from "../../tools/demo/observing.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene } from "../fixtures/scene.ts";

// Every machine is rebooted under a redis that is written to: it costs one planned move a machine at most.

const scene = await openScene(import.meta.url);
const { rig, expect } = scene;
const redis = "app-redis.service";
const run = promisify(execFile);
const bootIds = () => rig.machines.map((machine) => machine.bootId());

test("no machine needs a reboot, and nothing happens", async () => {
  await expect("lease", "--ttl=30000"); // It outlives a reboot on a busy host.
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));

  const before = bootIds();
  assert.match(await expect("machine", "reboot", "--rolling", "--if-needed"), "No machine needs a reboot");
  assert.equal(bootIds(), before);
});

test("a rolling reboot of all machines, one of which asks for it first", async () => {
  const [first] = rig.machines;
  await first?.exec(
    "sh",
    "-c",
    "echo linux-image-amd64 >/run/reboot-required.pkgs; touch /run/reboot-required",
  );

  const plan = await expect("machine", "reboot", "--rolling", "--if-needed", "--dry-run");
  assert.match(plan, "updated packages require a reboot (linux-image-amd64)");
  assert.match(plan, first?.address ?? "");

  const before = bootIds();
  const visits: Visit[] = [];
  const addresses = rig.machines.map(({ address }) => address);

  const observer = observe(
    {
      find: { by: "knocking", addresses },
      dataDirectory: `${rig.storage.directory}/data/app-redis-data`,
    },
    (visit) => visits.push(visit),
  );

  const rebootAll = async () => {
    await waitUntil(10_000, "redis answers", () => visits.length > 10);
    const told = await expect("machine", "reboot", "--rolling");
    assert.is(told.match(/rebooted$/gm)?.length, rig.machines.length);

    const seen = visits.length;
    await waitUntil(10_000, "redis answers still", () => visits.length > seen + 10);
  };

  const { overlaps, outageMs, writers } = await rebootAll().then(observer.stop, async (error) => {
    await observer.stop();
    throw error;
  });

  assert.ok(bootIds().every((boot, n) => boot !== before[n]));
  const lost = visits.filter(({ value }, n) => value <= (visits[n - 1]?.value ?? 0));
  assert.equal(lost, [], "an acknowledged write is gone");
  assert.is(overlaps, 0);
  assert.ok(writers >= 2, `${writers} writers were seen`);

  const { events } = await scene.client().call("GET /v1/events");
  const moves = events.filter(({ kind, unit }) => kind === "placed" && unit === redis).length - 1;
  assert.ok(moves >= 1 && moves <= rig.machines.length, `redis moved ${moves} times`);
  assert.not.ok(events.some(({ kind }) => kind === "lost"));
  console.log(`# ${visits.length} writes, ${moves} moves, the longest without an answer ${outageMs} ms`);
});

test("an updater asks for its turn with nothing but a URL", async () => {
  const [machine, other] = rig.machines;
  const secret = (await expect("token", "create", "updates", "--role=reboot")).trim();

  const ask = async (path: string, id = "") => {
    const url = `https://updates:${secret}@${other?.address}:7401/v1/${path}`;
    const body = JSON.stringify({ client_params: { id, group: "default" } });
    const ca = ["--cacert", `${rig.directory}/operator/rig.flotilla/ca.crt`];
    const options = ["-sS", "--max-time", "40", ...ca, "-H", "fleet-lock-protocol: true", "-d", body];
    const { stdout } = await run("curl", [...options, "-w", " %{http_code}", url]);

    return stdout;
  };

  // While the leader is on its machine, another member has to lead first, and the updater asks again.
  await waitUntil(60_000, "it has the turn", async () =>
    / 200$/.test(await ask("pre-reboot", machine?.machineId)),
  );

  assert.match(await expect("machine", "reboot", "--status"), "at the request of its update agent");
  assert.not.ok((await scene.whereActive(redis)).includes(machine?.name ?? ""));
  assert.match(await ask("pre-reboot", other?.machineId), /"kind":"reboot-turn-taken".* 409$/s);
  assert.match(await ask("steady-state", machine?.machineId), / 200$/);
  assert.match(await expect("machine", "reboot", "--status"), "No machine is being rebooted");
});

test.after(() => rig.down());
test.run();
