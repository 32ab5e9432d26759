// The client of the latest release, built from git, deploys templates and a project. An unchanged `apply` of this version
// must then change no unit, unless src/template/revisions.ts says that the release's rendering is unsafe.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { stringify } from "smol-toml";
import * as assert from "uvu/assert";
import { listTemplates } from "../../src/template/find.ts";
import { exampleSettings } from "../../src/template/render.ts";
import { renderingRevisions } from "../../src/template/revisions.ts";
import { runClient } from "../cli/flotillactl.ts";
import { workspaceSuite } from "../cli/workspace.ts";
import { fakeRegistry } from "../features/apply/commands/registry.ts";
import { writeProject } from "./compose-project.ts";
import { latest } from "./release.ts";
import { checkOut } from "./source.ts";

const test = workspaceSuite(`apply after ${latest.version}`);
const release = checkOut(latest, "test/released/compose-project.ts");
execFileSync(process.execPath, ["src/build/bundle.mjs"], { cwd: release });

const revisionsFile = `${release}/src/template/revisions.ts`;
const releasedRevisions = existsSync(revisionsFile) ? readFileSync(revisionsFile, "utf8") : "";

const isCorrected = (key: string): boolean =>
  key in renderingRevisions &&
  !new RegExp(`\\b${key}"?: ${renderingRevisions[key]}\\b`).test(releasedRevisions);

async function runReleased({ cluster, place }, ...args: string[]): Promise<void> {
  const options = { endpoint: `unix://${cluster.socket}`, cwd: place(".") };
  const { exitCode, stdout, stderr } = await runClient(`${release}/bin/flotillactl`, args, options);
  assert.is(exitCode, 0, stdout + stderr);
}

async function expectUnchanged(context, directory: string): Promise<void> {
  const { cluster, run, units } = context;
  const stored = () => structuredClone([units, cluster.replica.state.placements]);
  const before = stored();

  const advice = "if the former rendering is unsafe, raise its revision in src/template/revisions.ts";
  assert.match(await run(null, `diff ${directory}`), /^\d+ unchanged$/m, advice);
  assert.not.match(await run(0, `apply ${directory}`), /earlier release|only comments/);
  assert.equal(stored(), before);
}

test.before.each(({ cluster }) => {
  fakeRegistry(cluster);

  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, "found"])),
    });
  }
});

test("keeps the units of shipped templates", async (context) => {
  const templates = (await listTemplates()).filter(
    ({ name, files }) =>
      files.length === 0 && !isCorrected(name) && existsSync(`${release}/templates/${name}.njk`),
  );

  const render = templates.map((template) => ({ template: template.name, set: exampleSettings(template) }));
  context.write({
    "d/flotilla.toml": stringify({ submit: ["*"], render }),
    "d/restic.env": "RESTIC_PASSWORD=a\n",
  });

  await runReleased(context, "apply", "d");
  assert.ok(context.units.size >= templates.length);
  await expectUnchanged(context, "d");
});

test("keeps running instances of the user's template, and a Quadlet", async (context) => {
  context.write({
    "d/web@.service.njk": "[Service]\nExecStart=/bin/web {{ port }}\n",
    "d/cache.container": "[Container]\nImage=example.test/cache\n",
    "d/flotilla.toml": 'start = ["web@{1..2}"]\n[[render]]\ntemplate = "web@.service"\nset = { port = 80 }',
  });

  await runReleased(context, "apply", "d");
  await expectUnchanged(context, "d");
});

test("keeps a Compose project, or else installs its corrected units", async (context) => {
  writeProject(context.place);
  context.write({ "shop/flotilla.toml": 'submit = ["*"]' });
  await runReleased(context, "apply", "shop");

  context.write({ "shop/auth.json": '{"auths":{"example.test":{"auth":"renewed"}}}' });
  if (isCorrected("compose")) assert.not.match(await context.run(0, "apply shop"), "earlier release");
  await expectUnchanged(context, "shop");
});

test.run();
