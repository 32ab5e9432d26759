// The client of the latest release, built from git, deploys templates and a project. An unchanged `apply` of this version
// must then change no unit, unless src/template/revisions.ts says that the release's rendering is unsafe.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { findServiceChanges } from "../../src/bootstrap/service-changes.ts";
import { emptyState } from "../../src/core/cluster/state.ts";
import { proposeRequest } from "../../src/core/leader/requests/requests.ts";
import { submitUnits } from "../../src/core/leader/requests/submit.ts";
import { defaultLease } from "../../src/core/lease/bound.ts";
import { createView } from "../../src/core/schedule/view.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { listTemplates } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import { renderingRevisions } from "../../src/template/revisions.ts";
import { runClient } from "../cli/flotillactl.ts";
import { workspaceSuite } from "../cli/workspace.ts";
import { findEverything } from "../features/apply/commands/generator.ts";
import { fakeRegistry } from "../features/apply/commands/registry.ts";
import { writeProject } from "./compose-project.ts";
import { latest } from "./release.ts";
import { checkOut } from "./source.ts";

const test = workspaceSuite(`apply after ${latest.version}`);
const PRINTER = "test/released/print-renderings.ts";
const release = checkOut(latest, PRINTER);
execFileSync(process.execPath, ["src/build/bundle.mjs"], { cwd: release });

const revisionsFile = `${release}/src/template/revisions.ts`;
const releasedRevisions = existsSync(revisionsFile) ? readFileSync(revisionsFile, "utf8") : "";

const isCorrected = (key: string): boolean =>
  key in renderingRevisions &&
  !new RegExp(`\\b${key}"?: ${renderingRevisions[key]}\\b`).test(releasedRevisions);

async function runReleased({ cluster, place }, status: number, ...args: string[]): Promise<void> {
  const options = { endpoint: `unix://${cluster.socket}`, cwd: place(".") };
  const { exitCode, stdout, stderr } = await runClient(`${release}/bin/flotillactl`, args, options);
  assert.is(exitCode, status, stdout + stderr);
}

async function expectUnchanged(context, directory: string): Promise<void> {
  const { cluster, run, units } = context;
  const stored = () => structuredClone([units, cluster.replica.state.placements]);
  const before = stored();

  await run(0, `apply ${directory} --dry-run`);
  assert.not.match(await run(0, `apply ${directory}`), /earlier release|only comments/);
  assert.equal(stored(), before);
}

test.before.each(({ cluster }) => {
  fakeRegistry(cluster);
  findEverything(cluster);
});

// The latest release records no digests, so its units are kept only if they are rendered alike.
test("renders every shipped template as the release does, unless it is corrected and bootstrap says so", async () => {
  const output = execFileSync(process.execPath, [PRINTER], { cwd: release });
  const templates = new Map((await listTemplates()).map((template) => [template.name, template]));
  const examples = JSON.parse(output.toString());
  assert.ok(examples.length > 0);

  for (const { template, settings, name, text } of examples) {
    const state = emptyState(defaultLease);
    state.units.set(name, { name, text });
    const changes = findServiceChanges(createView(state, parseUnit)).map(({ change }) => change);
    if (!templates.has(template)) {
      assert.match(changes.join(), "its template is removed");
      continue;
    }

    const present = renderTemplate(templates.get(template), settings);
    const isSame = parseUnit(present.name, present.text).hash === parseUnit(name, text).hash;
    const advice = `${template} has changed; if it was unsafe, raise its revision in src/template/revisions.ts`;
    assert.ok(isSame || isCorrected(template), advice);
    assert.is(/next apply/.test(changes.join()), !isSame, `${template} with ${JSON.stringify(settings)}`);
  }
});

test("keeps running instances of the user's template, and a Quadlet", async (context) => {
  context.write({
    "d/web@.service.njk": "[Service]\nExecStart=/bin/web {{ port }}\n",
    "d/cache.container": "[Container]\nImage=example.test/cache\n",
    "d/flotilla.toml": 'start = ["web@{1..2}"]\n[[render]]\ntemplate = "web@.service"\nset = { port = 80 }',
  });

  await runReleased(context, 0, "apply", "d");
  await expectUnchanged(context, "d");
});

test("keeps a Compose project, unless its conversion is corrected", async (context) => {
  const { cluster, place, run, write } = context;
  writeProject(place);

  // A real apply would upload archives, so the definitions are taken from the dry run.
  const route = cluster.routes.find(({ method, path }) => `${method} ${path}` === "POST /v1/dry-run");
  const { handle } = route;
  let units = [];
  route.handle = (call) => {
    units = call.body.units;
    return handle(call);
  };

  await runReleased(context, 7, "apply", "shop", "--dry-run");
  await submitUnits(cluster.leader, units, { desired: undefined, replace: false }, (command) =>
    proposeRequest(cluster.leader, command, "released"),
  );

  write({ "shop/auth.json": '{"auths":{"example.test":{"auth":"renewed"}}}' });

  // The units are only submitted, so the plan is to start them.
  const plan = await run(7, "apply shop --prune --dry-run");
  assert.not.match(plan, "earlier release");
  if (!isCorrected("compose")) assert.ok(/^\d+ with a state change, \d+ unchanged$/m.test(plan), plan);
});

test.run();
