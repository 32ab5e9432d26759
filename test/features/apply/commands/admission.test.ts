import * as assert from "uvu/assert";
import { unfinishedMigrations } from "../../../../src/features/apply/decisions/admission.ts";
import type { ServedCluster } from "../../../api/served.ts";
import { holdJob } from "../../../cli/hold-job.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("admission of applies");
const JOB = "migrate.service";

const job = (version: string) =>
  `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/migrate ${version}\n`;

const release = (version: string) => ({
  [`${version}/${JOB}`]: job(version),
  [`${version}/web.service`]: `[Service]\nExecStart=/bin/web ${version}\n[X-Flotilla]\nAfter=${JOB}\n`,
});

const holdMigration = (cluster: ServedCluster) => holdJob(cluster, JOB);

async function begin({ ask }: ServedCluster, ...units: string[]) {
  const id = crypto.randomUUID();
  const body = { id, units, operator: "ann@laptop", directory: "/shop", isTakingOver: false };
  const { rival } = (await ask("POST", "/v1/applies", { body })).json;
  return { id, rival, headers: { "Flotilla-Apply": id } };
}

const replacement = (version: string) => ({ units: [{ name: JOB, text: job(version) }], replace: true });

test("a migration outlives its client, and only --take-over replaces it", async ({
  cluster,
  write,
  run,
  units,
}) => {
  write({ ...release("v1"), ...release("v2"), ...release("v3") });
  await run(0, "apply v1");

  const held = holdMigration(cluster);
  await run(6, "apply v2 --timeout 1");
  await held;
  assert.match(await run(6, "apply v3 --timeout 1"), /waiting for migrate.service to finish.*--take-over/s);
  assert.is(units.get(JOB).text, job("v2"));

  await run(0, "apply v3 --take-over");
  assert.match(units.get("web.service").text, "v3");
  assert.is(cluster.replica.state.applies.size, 0);
});

test("an apply names its rival, and supersedes it once it is silent", async ({
  cluster,
  write,
  run,
  units,
}) => {
  write(release("v1"));
  const { id, headers } = await begin(cluster, "web.service");
  const alive = setInterval(() => cluster.leader.applies.renew(id), 20);
  assert.is((await begin(cluster, "other.service")).rival, null);

  const output = await run(6, "apply v1 --timeout 1").finally(() => clearInterval(alive));
  assert.match(output, "the apply of /shop that ann@laptop began");
  assert.is(units.size, 0);

  await run(0, "apply v1");
  const late = await cluster.ask("POST", "/v1/units", { body: replacement("late"), headers });
  assert.is(late.json.error.code, "apply-superseded");
  assert.is(units.get(JOB).text, job("v1"));
});

test("the leader refuses every change of an apply that would end a running job", async ({ cluster }) => {
  const held = holdMigration(cluster);
  await cluster.start({ [JOB]: job("v1") });
  await held;

  const { headers } = await begin(cluster, JOB);
  for (const [path, body] of Object.entries({
    "/v1/units": replacement("v2"),
    "/v1/rollouts": { units: replacement("v2").units },
    "/v1/desired": { names: [JOB], desired: "inactive" },
    "/v1/destroy": { names: [JOB] },
  })) {
    assert.is(
      (await cluster.ask("POST", path, { body, headers })).json.error?.code,
      "migration-running",
      path,
    );
  }
});

test("a refused change is repeated when the job has ended", async ({ cluster, write, run, units }) => {
  write({ [`v2/${JOB}`]: job("v2") });
  const held = holdMigration(cluster);
  await cluster.start({ [JOB]: job("v1") });

  const { applies } = cluster.leader;
  const { check } = applies;
  let attempts = 0;

  applies.check = (...args) => {
    if (++attempts === 2) void held.then((finish) => finish());
    check(...args);
  };

  assert.match(await run(0, "apply v2"), "Waiting for migrate.service to finish");
  assert.is(units.get(JOB).text, job("v2"));
});

test("a release does not follow the migration of a client without admission", async ({
  cluster,
  write,
  run,
  units,
}) => {
  write(release("v1"));

  const replace = async () => {
    await holdMigration(cluster);
    assert.is((await cluster.ask("POST", "/v1/units", { body: replacement("other") })).status, 200);
  };

  const [, output] = await Promise.all([replace(), run(1, "apply v1")]);
  assert.match(output, "another command has replaced migrate.service");
  assert.not.ok(units.has("web.service"));
});

test("a migration that can still be rolled back is awaited, unless its release may start for ever", async ({
  cluster,
}) => {
  for (const version of ["v1", "v2"]) {
    await cluster.start({
      [JOB]: job(version),
      "web.service": `${release(version)[`${version}/web.service`]}MinHealthyTime=10min\n`,
    });
  }

  const apply = cluster.replica.state.applies.get((await begin(cluster, JOB)).id);
  const facts = { ...cluster.leader.situation(), isAwaitingTurn: () => false };
  assert.equal(cluster.leader.applies.renew(apply.id), [JOB]);
  assert.equal(
    unfinishedMigrations({ ...facts, isSlowToStart: (unit) => unit === "web.service" }, apply),
    [],
  );
});

test.run();
