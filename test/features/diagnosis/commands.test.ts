import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FlotillaError } from "../../../src/util/error.ts";
import { buildClient, runClient } from "../../cli/flotillactl.ts";
import { asLines, crash, m1, m2, m3, runningOn, startProjects } from "../../cli/projects.ts";

const client = await buildClient();
let cluster: Awaited<ReturnType<typeof startProjects>>;

test.before.each(async () => {
  cluster = await startProjects();
});

test.after.each(() => cluster.stop());
test.after(() => client.remove());

const ctl = (line: string, more = {}) =>
  runClient(client.file, line.split(" "), { endpoint: cluster.endpoint, ...more });

const db = "shop-db.service";
const silent = new FlotillaError("machine-silent", "the SSH connection timed out");

/** The database ran on m3 before. `seconds` has the times of each machine's lines; any other machine is silent. */
function serveLogs(seconds, onQuery = (_query) => {}) {
  const stays = [{ machine: m3, until: "2026-01-01T00:00:00Z" }];
  cluster.routes.set(`GET /v1/units/${db}/history`, () => ({ unit: db, stays }));

  cluster.routes.set("GET /v1/logs", (query) => {
    onQuery(query);
    const all = seconds[query.machine]?.map((at) => ({ unit: db, timeUs: at * 1e6, message: `at ${at}` }));
    if (!all) return silent;

    const lines = all.filter(
      ({ timeUs }) => timeUs >= Number(query.sinceUs) && timeUs <= Number(query.untilUs ?? Infinity),
    );
    return asLines(query.follow === "1" ? lines : lines.reverse().slice(0, Number(query.lines)));
  });
}

test("logs merges the lines of former machines by time", async () => {
  serveLogs({ [m1.id]: [1, 2, 4], [m3.id]: [3] });
  assert.is((await ctl("logs -n 3 shop-db")).stdout, "shop-db | at 2\nshop-db | at 3\nshop-db | at 4\n");
  assert.is((await ctl("logs -t -n 1 shop-db")).stdout, "shop-db | 1970-01-01T00:00:04.000Z at 4\n");
});

test("--since lifts the default limit", async () => {
  serveLogs({ [m1.id]: Array.from({ length: 30 }, (_, at) => at), [m3.id]: [] });
  const { stdout } = await ctl("logs --json --since 1970-01-01T00:00:10Z shop-db");
  const lines = stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  assert.equal([lines.length, lines[0].message, lines[0].machineName], [20, "at 10", "m1"]);
  assert.is((await ctl("logs --since soon shop")).exitCode, 2);
});

test("--until ends the period on every machine", async () => {
  serveLogs({ [m1.id]: [1, 2, 4], [m3.id]: [3, 5] });
  assert.is((await ctl("logs --since @2 --until @3 shop-db")).stdout, "shop-db | at 2\nshop-db | at 3\n");
  assert.is((await ctl("logs --since today --until yesterday shop-db")).exitCode, 2);
  assert.is((await ctl("logs --until now -f shop-db")).exitCode, 2);
});

test("logs names a silent machine, and fails only if the service is there now", async () => {
  for (const [up, down, status] of [
    [m1, m3, 0],
    [m3, m1, 1],
  ]) {
    serveLogs({ [up.id]: [1] });
    const { stdout, stderr, exitCode } = await ctl("logs shop-db");
    assert.equal([stdout, exitCode], ["shop-db | at 1\n", status]);
    assert.match(stderr, `the lines on ${down.name} `);
  }
});

test("logs -f follows a move, and repeats nothing when a stream is reopened", async () => {
  const later = Math.round(Date.now() / 1000) + 3600;
  const seconds = { [m1.id]: [1], [m2.id]: [0, later], [m3.id]: [] };
  const interrupt = new AbortController();
  let streams = 0;

  serveLogs(seconds, ({ machine, follow }) => {
    if (follow === "1") seconds[m1.id] = [1, 2];
    if (machine === m2.id && ++streams === 3) interrupt.abort();
  });

  const units = [{ ...cluster.units.get(db), ...runningOn(m2) }];
  cluster.routes.set("GET /v1/watch", () => `event: whole\ndata: ${JSON.stringify({ units })}\n\n`);

  const { stdout, stderr, exitCode } = await ctl("logs -f shop-db", { interrupt: interrupt.signal });
  assert.equal(stdout.match(/\d+/g), ["1", "2", String(later)]);
  assert.match(stderr, /^Following shop-db on m2 .*\n$/);
  assert.is(exitCode, 130);
});

test("logs -f shows the lines from before a reboot, which journalctl --follow omits", async () => {
  const seconds = { [m3.id]: [] };
  const interrupt = new AbortController();
  let streams = 0;

  serveLogs(seconds, ({ follow }) => {
    const [formerBoot, presentBoot] = streams === 0 ? [[], [1]] : [[1, 2], [3]];
    seconds[m1.id] = follow === "1" ? presentBoot : [...formerBoot, ...presentBoot];
    if (follow === "1" && ++streams === 3) interrupt.abort();
  });

  cluster.routes.set("GET /v1/watch", () => 'event: whole\ndata: {"units":[]}\n\n');
  const { stdout } = await ctl("logs -f shop-db", { interrupt: interrupt.signal });
  assert.equal(stdout.match(/\d+/g), ["1", "2", "3"]);
});

test("ps names a kill for lack of memory, and the machine that is short", async () => {
  crash(cluster, db);
  const at = "2999-01-01T00:00:00.000Z";
  const memoryShortage = { machine: m1, since: at, reason: "only 40M was available" };
  Object.assign(cluster.units.get(db), { memoryKill: { machine: m1, at }, memoryShortage });
  cluster.routes.set("GET /v1/usage", () => ({ services: [], unreached: [] }));

  const { stdout, stderr } = await ctl("ps");
  assert.match(stdout, "crashing (out of memory)");
  assert.match(stderr, /Warning: m1 .* is short of memory/);
});

test("ps has a line for each service, and names a machine that does not answer", async () => {
  crash(cluster, db);
  Object.assign(cluster.units.get("shop-web@1.service"), runningOn(m2, "unknown", "unknown"));

  const used = { restarts: 4, uptimeS: 2, cpuPercent: 12.5, memoryBytes: 64 << 20, endpoints: ["a:5432"] };
  cluster.routes.set("GET /v1/usage", () => ({
    services: [{ unit: db, machine: m1, ...used }],
    unreached: [{ machine: m2, problem: "timed out" }],
  }));

  const { stdout, stderr } = await ctl("ps");
  assert.is(
    stdout,
    `SERVICE       PROJECT   MACHINE  STATE                  UPTIME  CPU    MEMORY  ADDRESS
plain         -         m1       running                -       -      -       172.21.8.11
shop-db       shop      m1       crashing (4 restarts)  2 s     12.5%  64M     a:5432
shop-migrate  shop      m1       exited                 -       -      -       -
shop-web@1    shop      m2       unknown                -       -      -       -
shop-two-app  shop-two  m1       running                -       -      -       -
`,
  );
  assert.match(stderr, /no answer from m2 .*\nHint: run flotillactl why shop-db/);
  assert.equal(
    JSON.parse((await ctl("ps --json shop-web")).stdout).map(({ unit }) => unit),
    ["shop-web@1.service"],
  );
  assert.match((await ctl("ps db")).stderr, "did you mean shop-db.service?");
});

test("ps does not wait for a member that never answers", async () => {
  const mute = createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1");
  await once(mute, "listening");

  const endpoint = `http://127.0.0.1:${mute.address().port},${cluster.endpoint}`;
  const { exitCode } = await ctl("--request-timeout 3600 ps", { endpoint }).finally(() => mute.close());
  assert.is(exitCode, 0);
});

test("without a leader, ps shows the placements and claims no state", async () => {
  cluster.isDeafTo = "/v1/usage";
  cluster.routes.set("GET /v1/units", () => ({ units: [...cluster.units.values()], stale: { ageMs: 5000 } }));

  const { stdout, exitCode } = await ctl("ps plain");
  assert.match(stdout, /plain +- +m1 +unknown/);
  assert.is(exitCode, 5);
});

test("why shows the last lines of a service that is between two crashes", async () => {
  for (const [name, given] of [
    [db, "shop"],
    ["plain.service", "plain"],
  ]) {
    crash(cluster, name);
    const { stdout } = await ctl(`why ${given}`);
    assert.match(stdout, `${name} keeps crashing on m1`);
    assert.match(stdout, `| output of ${name}`);
    assert.not.match(stdout, "is running");
  }
});

/** Follows lines that all have one timestamp. Each stream breaks, and the journal then has the next of these contents. */
function followBurst(journals: number[][]) {
  const interrupt = new AbortController();
  cluster.routes.set("GET /v1/watch", () => 'event: whole\ndata: {"units":[]}\n\n');

  cluster.routes.set("GET /v1/logs", ({ cursor, sinceUs, follow }) => {
    const [numbers] = journals;
    if (follow === "1" && journals.length === 1) interrupt.abort();
    else if (follow === "1") journals.shift();

    const lines = numbers
      .map((number) => ({ unit: db, timeUs: 1, message: String(number), cursor: `i=${number}` }))
      .filter((line) => (cursor ? line.cursor >= cursor : line.timeUs >= Number(sinceUs)));
    return asLines(cursor || follow === "1" ? lines : lines.reverse());
  });

  return ctl("logs -f shop-db", { interrupt: interrupt.signal });
}

test("logs -f resumes within a burst", async () => {
  const { stdout, stderr } = await followBurst([[1], [1, 2, 3]]);
  assert.equal(stdout.match(/\d+/g), ["1", "2", "3"]);
  assert.is(stderr, "");
});

test("logs -f warns if the journal has lost its position", async () => {
  const { stdout, stderr } = await followBurst([[1], [5]]);
  assert.equal(stdout.match(/\d+/g), ["1", "5"]);
  assert.match(stderr, /lines on m1 .* may be missing/);
});

test.run();
