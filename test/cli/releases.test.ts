import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("releases");
const web = (version) => `[Service]\nExecStart=/bin/web v${version}\n`;

const directory = (version, count = 2) => ({
  "app/web@.service": web(version),
  "app/flotilla.toml": `start = ["web@{1..${count}}.service"]\n`,
});

const versionsIn = (units) => [...units.values()].map(({ text }) => /v(\d)/.exec(text)[1]).join("");

test("rollback restores the template, and also instances that are newer than the release", async ({
  write,
  run,
  units,
}) => {
  write(directory(1));
  await run(0, "apply app");
  write(directory(2, 3));
  assert.match(await run(0, "apply app"), /Updated web@1.service.*\nUpdated web@2.service/);
  assert.is(versionsIn(units), "2222");
  assert.match(await run(0, "rollback web@.service"), /Rolling back web@3.service .* of web@\d.service/);
  assert.is(versionsIn(units), "1111");
  assert.match(await run(0, "rollout status web"), /web@.service\s+release\s+completed\s+4\/4/);
});

test("an instance that ran a failed release is not reported as unchanged", async ({
  write,
  run,
  cluster,
}) => {
  write(directory(1, 3));
  await run(0, "apply app");

  for (const { link } of Object.values(cluster.machines)) {
    const { restart } = link;
    link.restart = (unit) => {
      if (unit === "web@2.service" && cluster.replica.state.units.get(unit).text === web(2)) {
        cluster.machines[cluster.home("web@1.service")].become("web@1.service", "failed");
      }

      return restart(unit);
    };
  }

  write(directory(2, 3));
  const output = await run(1, "apply app");
  assert.match(output, "Rolled back web@2.service");
  assert.match(output, "Not changed: web@3.service\n");
});

test("apply fails if a service that it has changed fails during a later rollout", async ({
  write,
  run,
  cluster,
}) => {
  write({ ...directory(1), "app/worker.service": web(1) });
  write({ "app/flotilla.toml": 'start = ["web@{1..2}.service", "worker.service"]\n' });
  await run(0, "apply app");

  for (const { link } of Object.values(cluster.machines)) {
    const { restart } = link;
    link.restart = (unit) => {
      if (unit === "web@2.service") {
        cluster.machines[cluster.home("worker.service")].become("worker.service", "failed");
      }

      return restart(unit);
    };
  }

  write({ "app/web@.service": `${web(2)}[X-Flotilla]\nMinHealthyTime=40s\n`, "app/worker.service": web(2) });
  assert.match(await run(1, "apply app"), /launched.*Updated web@2.service.*worker.service failed/s);
});

test("restart and start --replace roll on request", async ({ write, run, units }) => {
  write(directory(1));
  await run(0, "apply app");
  assert.match(await run(0, "restart --rolling web@*"), /Restarted web@2.service \(2 of 2\)/);

  write(directory(2));
  await run(0, "start --replace --rolling app/web@1.service app/web@2.service");
  assert.is(versionsIn(units), "122", "as without --rolling, only the named units change");
  assert.match(await run(1, "rollout cancel web"), /no rollout of web is in progress/);
});

test("applying an export changes nothing, and secrets are exported only on request", async ({
  write,
  run,
  place,
}) => {
  write({
    ...directory(1),
    "app/job.service": `${web(1)}[X-Flotilla]\nFile=job.conf\nSecret=job.env\n`,
    "app/job.service.d/more.conf": "[Service]\nNice=5\n",
    "app/job.conf": "setting\n",
    "app/job.env": "TOKEN=secret\n",
    "web@2.service": web(7),
  });

  await run(0, "apply app");
  await run(0, "start --replace web@2.service");
  await run(0, "stop job.service");
  assert.match(await run(0, "export plain"), /the secrets job.env were left out/);

  await run(0, "export whole --secrets");
  for (const exported of ["plain", "whole"]) await run(0, `apply ${exported} --dry-run --prune`);
  assert.is(readFileSync(place("whole/job-service/job.env"), "utf8"), "TOKEN=secret\n");
  assert.match(await run(1, "export whole"), /the directory is not empty/);
});

test("a bad Artifact= or Upstream= is refused with its line", async ({ write, run, units }) => {
  write({ program: "#!/bin/sh\n" });
  for (const [option, expected] of [
    ["Artifact=https://example.org/app", /app.service:4: .*a URL requires a checksum/],
    ["Artifact=../program", /app.service:4: .*below the unit file's directory/],
    ["Artifact=app.zip", /app.service:4: .*zip archives are not supported/],
    ["Artifact=absent", /absent/],
    [`Artifact=program sha256:${"0".repeat(64)}`, /program has the checksum sha256:/],
    ["Upstream=web@.service", /app.service:4: .*Upstream=/],
  ]) {
    write({ "app.service": `${web(1)}[X-Flotilla]\n${option}\n` });
    assert.match(await run(1, "start app.service"), expected);
  }

  assert.is(units.size, 0);
});

test("a rollback to a numbered revision takes the template along", async ({ write, run, units }) => {
  for (const version of [1, 2, 3]) {
    write(directory(version, 1));
    await run(0, "apply app");
  }

  assert.not.match(await run(0, "rollback web@1.service 1"), "already");
  assert.is(versionsIn(units), "11");
});

test("cluster status fails for a problem only with --check", async ({ write, run }) => {
  await run(0, "cluster status --check");
  write({ "app.service": `${web(1)}[X-Fleet]\nMachineMetadata=disk=none\n` });
  await run(0, "start --no-block app.service");
  assert.is(await run(1, "cluster status --check"), await run(0, "cluster status"));
  assert.is(JSON.parse(await run(1, "cluster status --check --json")).isHealthy, false);
});

test.run();
