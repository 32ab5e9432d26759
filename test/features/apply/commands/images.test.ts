import { writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { expectRole } from "../../../../src/api/server/caller.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeRegistry } from "./registry.ts";

const test = workspaceSuite("apply with images of a registry");
const login = (token: string): string => JSON.stringify({ auths: { "example.test": { auth: token } } });
const shop = (web: string) => ({ "shop/compose.yaml": `services:\n  web: { ${web} }\n` });

test.before.each((context) => {
  context.registry = fakeRegistry(context.cluster);
});

test("the credentials of a project serve the pull, and change no unit", async ({ write, run, registry }) => {
  write(shop("image: example.test/web"));
  await run(0, "apply shop");
  write({ "shop/auth.json": login("new") });
  await run(0, "apply shop --dry-run");
  assert.is(registry.credentials.at(-1), login("new"));
});

test("new credentials restart only a container that reads them", async ({ write, run, cluster, units }) => {
  const container = (line: string) =>
    `[Container]\nImage=example.test/web\n${line}\n[X-Flotilla]\nSecret=auth.json\n`;

  const starts = () =>
    ["web.service", "reader.service"].map((name) => cluster.machines[cluster.home(name)].started.get(name));

  write({
    "site/web.container": container(""),
    "site/reader.container": container("Volume=%t/flotilla-files/%n/auth.json:/login"),
    "site/auth.json": login("old"),
  });

  await run(0, "apply site");
  const before = starts();
  write({ "site/auth.json": login("new") });
  assert.match(await run(0, "apply site"), "web.service: needs no restart");
  assert.equal(
    starts().map((start, index) => start === before[index]),
    [true, false],
  );
  assert.is(units.get("web.service").files.find(({ isSecret }) => isSecret).text, login("new"));
});

test("a changed image takes one line, beside any other change", async ({ write, run, registry }) => {
  write(shop("image: example.test/web:1"));
  await run(0, "apply shop");
  registry.version++;

  assert.match(
    await run(7, "apply shop --dry-run"),
    /will restart.*\n {4}image: \S+web:1 \(\w{12}\) -> \S+web:1 \(\w{12}\)\nProject shop/,
  );

  write(shop("image: example.test/web:3"));
  assert.match(await run(7, "apply shop --dry-run"), /web:3 \(\w{12}\)\nProject shop/);

  write(shop("image: example.test/web:2, user: www"));
  const plan = await run(7, "apply shop --dry-run");
  assert.match(plan, "-> example.test/web:2 (");
  assert.equal(plan.match(/(?<=^ {4})[-+][^-+].*/gm), ["+User=www"]);
});

test("a broken engine leaves the exit status, and --json lists the image", async ({ write, run, place }) => {
  const setEngines = (script: string): void => {
    for (const name of ["podman", "docker"]) {
      writeFileSync(place(`bin/${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
  };

  const staleImages = async (): Promise<string[]> => {
    const output = await run(0, "apply site --json");
    return JSON.parse(output.slice(0, output.indexOf("\n}\n") + 2)).staleImages;
  };

  write({ "site/api.container": "[Container]\nImage=example.test/api\n" });
  assert.equal(await staleImages(), []);

  const path = process.env["PATH"];
  process.env["PATH"] = place("bin");

  try {
    setEngines("echo Cannot connect >&2; exit 125");
    write({ "site/web.container": "[Container]\nImage=localhost/web\n" });
    assert.equal(await staleImages(), ["localhost/web"]);

    // The unit is unchanged now, but a repeated job must not succeed.
    assert.equal(await staleImages(), ["localhost/web"]);
  } finally {
    process.env["PATH"] = path;
  }
});

test("a dry run with a read token names the check that needs none", async ({ write, run, cluster }) => {
  cluster.machineRequests.quadlet = () =>
    expectRole({ name: "ci", role: "read", isCounted: false }, "operate");
  write(shop("image: example.test/web"));
  assert.match(await run(1, "apply shop --dry-run"), "flotillactl render compose.yaml");
});

test.run();
