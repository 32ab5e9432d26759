import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import * as assert from "uvu/assert";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("inputs");
const service = (more = "") => `[Service]\nExecStart=/bin/sleep 9\n${more}\n`;

test("faulty lines of environment files are refused, and so are backups without a password", async ({
  write,
  run,
  units,
}) => {
  write({
    "d/a.service": service("EnvironmentFile=-%t/flotilla-files/%n/.env\n[X-Flotilla]\nSecret=.env notes"),
    "d/.env": "A=1\nexport B=hunter2\n",
    "d/notes": "no environment file",
  });

  const output = await run(1, "apply d --dry-run");
  assert.equal(output.match(/d\/\S+:\d+:/g), ["d/.env:2:"]);
  assert.not.match(output, "hunter2");

  write({
    "d/a.service": service("[X-Flotilla]\nData=/a\nDataBackup=/b"),
    "d/restic.env": "PASSWORD=hunter2\n",
  });

  for (const line of ["apply d --dry-run", "start d/a.service"]) {
    assert.match(await run(1, line), /restic.env sets no password.*\nHint: add the line/);
  }

  assert.is(units.size, 0);
});

test("an artifact that cannot run changes nothing, and the dry run says so", async ({
  write,
  run,
  units,
}) => {
  write({ "d/a.service": service() });
  await run(0, "apply d");

  write({
    "d/a.service": `[Service]\nExecStart=\${ARTIFACT}\n[X-Flotilla]\nArtifact=app\n`,
    "d/app": "#!/bin/sh\r\n",
  });

  for (const line of ["apply d --dry-run", "apply d", "start --replace d/a.service"]) {
    assert.match(await run(1, line), "CRLF");
  }

  assert.is(units.get("a.service").text, service());
});

test("the dry run checks a download, and prints no password", async ({ write, run }) => {
  const program = "#!/bin/sh\r\n";
  const server = createServer((_, response) => response.end(program));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  write({ "d/a.service": service() });
  await run(0, "apply d");

  const url = `http://ci:hunter2@127.0.0.1:${server.address().port}/app`;
  const hash = createHash("sha256").update(program).digest("hex");
  const writeUnit = (source) =>
    write({
      "d/a.service": `[Service]\nExecStart=\${ARTIFACT}\n[X-Flotilla]\nArtifact=${source} sha256:${hash}\n`,
    });

  writeUnit(url.replace("ci:hunter2@", ""));
  assert.match(await run(1, "apply d --dry-run --json"), "CRLF");

  writeUnit(url);
  const output = await run(1, "apply d --dry-run --json");
  assert.match(output, "can read the credentials");
  assert.not.match(output, "hunter2");
});

test("a range keeps its zeros, but an instance of an earlier release keeps its name", async ({
  write,
  run,
  units,
}) => {
  const range = (text) => `start = ["w@${text}.service"]\nowns = ["w@.service", "w@${text}"]\n`;
  write({ "d/w@.service": service(), "d/flotilla.toml": range("{1..1}") });
  await run(0, "apply d");
  write({ "d/flotilla.toml": range("{01..02}") });

  assert.match(
    await run(0, "apply d --prune --yes"),
    "flotilla.toml:1: w@01.service is taken as w@1.service",
  );
  assert.equal([...units.keys()].sort(), ["w@.service", "w@02.service", "w@1.service"]);

  await run(0, "destroy w@1");
  assert.not.match(await run(0, "apply d"), "Warning");
  assert.equal([...units.keys()].sort(), ["w@.service", "w@01.service", "w@02.service"]);
});

test("paths in flotilla.toml are relative to that file", async ({ write, run }) => {
  const render = (template, values) => ({
    "d/flotilla.toml": `[[render]]\ntemplate = "${template}"\nvalues = "${values}"\n`,
  });

  const template = (name) => `{#---\nsummary = "A test"\nunit = "${name}.service"\n---#}\n${service()}`;
  write({
    "shared/t.njk": template("shared"),
    "d/values.JSON": "{}",
    ...render("../shared/t", "values.JSON"),
  });

  assert.match(await run(7, "apply d --dry-run --allow-path shared"), "new      shared.service");
  assert.match(await run(1, "apply d --dry-run"), "outside the directory");

  write({ "d/app-redis.password": "of-the-test" });
  write({ "redis.service.njk": template("stray"), ...render("redis.service", "values.JSON") });
  assert.not.match(await run(7, "apply d --dry-run"), "stray");

  write(render("redis.service", "d/values.JSON"));
  assert.match(await run(1, "apply d --dry-run"), /relative to the current directory.*write values.JSON/s);
});

test.run();
