import { chmodSync, rmSync, writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { findComposeFiles } from "../../../../src/bootstrap/init/files.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeGenerator } from "./generator.ts";

const test = workspaceSuite("what apply reads of a Compose project");
const web = (keys: string, more = ""): string =>
  `services:\n  web:\n    ${keys.replaceAll("; ", "\n    ")}\n${more}`;
const secretsOf = (units) => units.get("shop-web.service").files.filter(({ isSecret }) => isSecret);
const containersIn = (units) =>
  [...units.keys()]
    .filter((name) => name.includes("-web"))
    .sort()
    .join(" ")
    .replace(/shop-|\.service/g, "");

test.before.each(fakeGenerator);

test("apply removes the containers that scale no longer asks for, and no others", async ({
  write,
  run,
  units,
}) => {
  write({ "shop/compose.yaml": web("image: w", "  former: { image: f }") });
  await run(0, "apply shop");

  for (const [scale, expected] of [
    [3, "web@ web@1 web@2 web@3"],
    [2, "web@ web@1 web@2"],
    [1, "web"],
    [2, "web@ web@1 web@2"],
    [0, "web@"],
  ]) {
    write({ "shop/compose.yaml": web(`image: w; scale: ${scale}; environment: [A=${scale}]`) });
    await run(7, "diff shop");
    await run(0, "apply shop");
    assert.equal([containersIn(units), units.has("shop-former.service")], [expected, true]);
  }
});

test("exec of a service with replicas suggests its instances", async ({ write, run }) => {
  write({ "shop/compose.yaml": web("image: w; scale: 2") });
  await run(0, "apply shop");
  assert.match(await run(null, "exec shop-web true"), "shop-web@1.service or shop-web@2.service");
});

for (const [keys, more] of [
  ["image: w; environment: [PASSWORD=$X]"],
  ["image: w; environment: [X]"],
  ["image: w; env_file: app.env"],
  ["image: w; command: serve --password=$X"],
  ["image: w; scale: $X"],
  ["<<: *common", "anchor"],
  ["image: w; configs: [c]", "configs: { c: { content: 'password $X' } }"],
  ["image: w; env_file: [{ path: .env, required: false }]"],
]) {
  test(`a checkout without .env changes nothing with ${keys}`, async ({ write, run, units, place }) => {
    const anchor = "x-common: &common\n  image: w\n  environment: { PASSWORD: $X }\n";
    const file = more === "anchor" ? anchor + web(keys) : web(keys, more);
    write({ "shop/compose.yaml": file, "shop/.env": "X=2", "shop/app.env": "PASSWORD=$X" });
    await run(0, "apply shop");

    const before = structuredClone(units);
    rmSync(place("shop/.env"));
    for (const command of ["apply shop", "diff shop"]) {
      assert.match(await run(1, command), /(X is not set|does not exist), so .* may blank a deployed value/);
    }

    assert.equal(units, before);
  });
}

test("a variable may be emptied on purpose, or stay unset for good", async ({ write, run, units }) => {
  write({
    "shop/compose.yaml": web("image: w; environment: [A=$NEVER, B=$X, ALSO_NEVER]"),
    "shop/.env": "X=1",
  });
  await run(0, "apply shop");

  write({
    "shop/compose.yaml": web(`image: w; environment:; - A=$NEVER; - B=\${X:-}; - ALSO_NEVER`),
    "shop/.env": "",
  });
  await run(0, "apply shop");
  assert.is(secretsOf(units)[0].text, "A=\nB=\n");
});

test("a unit that lists no unset variables is released while its environment stays the same", async ({
  write,
  run,
  units,
}) => {
  write({ "shop/compose.yaml": web("image: w:1; environment: [A=$NEVER]") });
  await run(0, "render shop/compose.yaml -o former");
  await run(0, "apply former");
  await run(0, "diff shop");

  write({ "shop/compose.yaml": web("image: w:2; environment: [A=$NEVER]") });
  await run(0, "apply shop");
  assert.match(units.get("shop-web.service").text, "w:2");
});

for (const [file, keys] of [
  ["app.env", "image: w; env_file: app.env"],
  [".env", "image: w; environment: [KEY]"],
]) {
  test(`a new service is refused if an unset variable cuts a value of ${file}`, async (workspace) => {
    const { write, run, units } = workspace;
    const hash = "$2a$10$bY3ZpvQN/nTFHFSZ";
    write({ "shop/compose.yaml": web(keys), [`shop/${file}`]: `KEY=${hash}` });

    const refusal = await run(1, "apply shop");
    assert.match(refusal, /within the value of KEY is not set; put the value in single quotes/);
    assert.not.match(refusal, "bY3ZpvQN");
    assert.is(units.size, 0);

    write({ [`shop/${file}`]: `KEY='${hash}'\nWHOLE=$NEVER\nMEANT=a\${NEVER:-}` });
    await run(0, "apply shop");
    assert.match(secretsOf(units)[0].text, `KEY=${hash}\n`);
  });
}

test("a service that already runs with a cut value can still be applied", async ({ write, run }) => {
  write({ "shop/compose.yaml": web("image: w; env_file: app.env"), "shop/app.env": "KEY=ab$cd" });
  await run(0, "render shop/compose.yaml -o former");
  await run(0, "apply former");
  await run(0, "diff shop");
  await run(0, "apply shop");
});

test("secrets that a checkout lacks keep the cluster's values", async ({ write, run, units, place }) => {
  const file = (tag: number) =>
    web(
      `image: w:${tag}; user: app; env_file: app.env; secrets: [key, binary, token]`,
      "secrets: { key: { file: key }, binary: { file: binary }, token: { environment: TOKEN } }",
    );

  const sources = { "shop/key": "k", "shop/binary": "\0", "shop/app.env": "A=1", "shop/.env": "TOKEN=t" };
  write({ "shop/compose.yaml": file(1), ...sources });
  chmodSync(place("shop/key"), 0o600);
  await run(0, "apply shop");

  const before = structuredClone(secretsOf(units));
  for (const name of Object.keys(sources)) rmSync(place(name));
  assert.match(await run(0, "diff shop"), "shop/key, which does not exist, so the cluster keeps");

  write({ "shop/compose.yaml": file(2) });
  await run(0, "apply shop");
  assert.equal([secretsOf(units), before.length], [before, 4]);

  // The new variable could only replace the whole environment.
  write({ "shop/compose.yaml": file(2).replace("user: app", "environment: [B=2]") });
  assert.match(await run(1, "apply shop"), /app.env, which does not exist\n/);

  write({ "shop/compose.yaml": `name: other\n${file(2)}` });
  assert.match(await run(1, "apply shop"), "4 errors");
});

test("a project that only COMPOSE_FILE names is found", async ({ write, run, units, place }) => {
  write({
    "shop/.env": "COMPOSE_FILE=server.yml:cache.yml",
    "shop/server.yml": web("image: w"),
    "shop/cache.yml": "services: { cache: { image: redis } }\nx-flotilla: {}",
    "shop/flotilla.toml": "",
  });

  await run(0, "apply shop");
  assert.ok(units.has("shop-web.service") && units.has("shop-cache.service"));
  assert.match(await run(0, "render shop/server.yml"), "shop-cache.container");
  assert.equal(findComposeFiles(place("shop")), ["server.yml"]);
});

test("--env-file and COMPOSE_ENV_FILES replace .env", async ({ write, run, env }) => {
  write({
    "shop/compose.yaml": web(`image: w:\${TAG:-none}`),
    "shop/.env": "COMPOSE_PROJECT_NAME=production\nTAG=1",
    "staging.env": "COMPOSE_PROJECT_NAME=staging",
    "test.env": "COMPOSE_PROJECT_NAME=test",
    "plain/a.service": "[Service]\nExecStart=/bin/a\n",
  });

  const option = (name: string): string[] => ["--env-file", name];
  assert.match(await run(7, "diff shop", ...option("staging.env"), ...option("test.env")), "Project test:");
  assert.match(await run(0, "render shop/compose.yaml", ...option("staging.env")), /staging-web.*w:none/s);
  assert.match(await run(2, "diff plain", ...option("test.env")), "has none");

  env.COMPOSE_ENV_FILES = "test.env,staging.env";
  assert.match(await run(7, "diff shop"), "Project staging:");
  assert.match(await run(7, "diff shop", ...option("test.env")), "Project test:");

  env.COMPOSE_ENV_FILES = "missing.env";
  assert.match(await run(1, "diff shop"), "missing.env: the environment file does not exist");
});

test("a file in another encoding has one error", async ({ write, run, place }) => {
  write({ "shop/compose.yaml": "" });
  writeFileSync(place("shop/compose.yaml"), `# café\n${web("image: w")}`, "latin1");
  assert.match(await run(1, "render shop/compose.yaml"), /has an error\n.*UTF-8/);
});

test("apply names a container that it will set aside", async ({ write, run, cluster }) => {
  cluster.leader.controllers.get("m1").link.findNamesakes = async (names) =>
    new Map(names.map((name) => [name, `${name}-replaced-0123`]));

  write({ "shop/compose.yaml": web("image: w; container_name: db") });
  assert.match(await run(0, "apply shop"), /has another container named db; .* db-replaced-0123/);
});

test("cp --from takes a project for its only container", async ({ write, run }) => {
  write({ "shop/compose.yaml": web("image: w") });
  await run(0, "apply shop");
  assert.match(await run(1, "cp --from latest shop:/data/a ."), "shop-web.service has no saved data");
});

test.run();
