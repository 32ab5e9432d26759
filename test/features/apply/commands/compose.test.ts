import { chmodSync, readdirSync, readFileSync, statSync } from "node:fs";
import * as assert from "uvu/assert";
import { placeholderScript } from "../../../../src/features/containers/scripts/compose.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { releasedComposeScript } from "../../../released/compose-script.ts";
import { release070 } from "../../../released/release.ts";
import { fakeGenerator, findEverything, saveEverything } from "./generator.ts";

const test = workspaceSuite("apply a Compose directory");
const service = "[Service]\nExecStart=/bin/sleep 9\n";
const project = (more = ""): string => `services:\n  web: { image: nginx, environment: [A=1] }\n${more}`;

test.before.each(fakeGenerator);

test("a project applies, and --prune removes only its own former units", async ({ write, run, units }) => {
  write({ "other/shop-admin.service": service, "shop/compose.yaml": project("  cache: { image: redis }\n") });
  await run(0, "apply other");
  assert.not.match(await run(0, "apply shop"), "flotilla-compose-");
  assert.match(units.get("shop-web.service").text, "EnvironmentFile=%t/flotilla-files/%n/shop-web.env");

  await run(0, "apply shop --dry-run");
  write({ "shop/compose.yaml": project() });
  await run(0, "apply shop --prune --yes");

  assert.equal([...units.keys()].sort(), [
    "shop-admin.service",
    "shop-default-network.service",
    "shop-web.service",
    "shop.service",
  ]);
});

test("stop, start and rollback of the project's unit apply to its containers", async ({
  write,
  run,
  units,
}) => {
  const release = async (a: number, b: number) => {
    write({ "shop/compose.yaml": project(`  a: { image: "a:${a}" }\n  b: { image: "b:${b}" }\n`) });
    await run(0, "apply shop");
  };

  await release(1, 1);
  await release(2, 1);
  await release(2, 2);
  await run(0, "rollback shop");
  assert.match(units.get("shop-a.service").text + units.get("shop-b.service").text, /a:2\n.*b:1\n/s);

  const states = () => [...new Set([...units.values()].map(({ desired }) => desired))];
  await run(0, "stop shop");
  assert.equal(states(), ["loaded"]);

  await run(0, "start shop");
  assert.equal(states(), ["launched"]);
});

test("rollback of the project does not pass over a release that it cannot undo", async ({
  write,
  run,
  units,
}) => {
  const release = async (db: number, front: number, more = "") => {
    const services = `  db: { image: "db:${db}" }\n  front: { image: "f:${front}", scale: 2 }\n${more}`;
    write({ "shop/compose.yaml": project(services) });
    await run(0, "apply shop");
  };

  await release(1, 1);
  await release(2, 1);
  await release(2, 2);
  assert.match(await run(1, "rollback shop"), /rollback shop-front@.service.*shop-db.service/s);

  await release(2, 2, "  worker: { image: w }\n");
  assert.match(await run(1, "rollback shop"), "destroy shop-worker.service");
  assert.match(units.get("shop-db.service").text, "db:2");
});

test("a Compose file beside units counts only with x-flotilla", async ({ write, run, units }) => {
  write({ "shop/a.service": service, "shop/compose.yaml": "not: [valid" });
  assert.match(await run(0, "apply shop"), "the file is ignored");
  assert.equal([...units.keys()], ["a.service"]);

  write({ "shop/compose.yaml": project("x-flotilla: {}") });
  await run(0, "apply shop");
  write({ "shop/compose.yaml": "not: [valid" });
  assert.match(await run(1, "apply shop --prune --yes"), "needs x-flotilla");
  assert.ok(units.has("shop-web.service"));
});

test("units in a build context stay in force if the cluster has them", async ({ write, run, units }) => {
  write({ "shop/deploy/a.service": service });
  await run(0, "apply shop");
  write({ "shop/compose.yaml": "services: { web: { build: . } }" });
  assert.match(await run(0, "apply shop --prune --yes"), "the file is ignored");
  assert.equal([...units.keys()], ["a.service"]);
});

test("a refused project changes nothing", async ({ write, run, units, place }) => {
  const file =
    "  a: { build: app, secrets: [key], colour: red, volumes: ['./private:/p'], env_file: ../outside }\n";

  write({
    "shop/compose.yaml": project(`${file}secrets: { key: { file: key } }`),
    "shop/private/key": "x".repeat(200_000),
    outside: "",
  });

  chmodSync(place("shop/private/key"), 0o600);
  const output = await run(1, "apply shop");
  for (const part of [
    "5 errors",
    "shop/app, which",
    "shop/key, which",
    "colour",
    "is private",
    "--allow-path",
  ]) {
    assert.match(output, part);
  }

  assert.is(units.size, 0);
});

test("the cluster's keys reach no image and no artifact", async ({ write, run, place }) => {
  const keys = { "shop/prod.flotilla/state.json": "{}", "shop/prod.flotilla/ca.key": "the key" };

  // The unknown key ends the command before the build.
  write({ "shop/compose.yaml": project("  a: { build: ., colour: red }\n"), ...keys });
  const advice = /add the line prod\.flotilla to \S+shop\/\.dockerignore/;
  assert.match(await run(1, "apply shop"), advice);

  for (const text of ["prod", "*\n!prod.*", "# prod.flotilla", "*.key"]) {
    write({ "shop/.dockerignore": text });
    assert.match(await run(1, "apply shop"), advice, text);
  }

  for (const text of ["prod.flotilla\r\n", "./*.flotilla/", "**/*.flotilla", "*\n!src"]) {
    write({ "shop/.dockerignore": text });
    assert.not.match(await run(1, "apply shop"), "keys into", text);
  }

  write({ "shop/.containerignore": "" });
  assert.match(await run(1, "apply shop"), "shop/.containerignore");

  write({ "shop/compose.yaml": project("  a: { image: a, volumes: ['.:/site:ro'] }\n") });
  assert.match(await run(0, "render shop/compose.yaml -o out"), /is not shipped.*also for .*prod\.flotilla/);
  assert.not.match(readFileSync(place("out/shop-a.files.tar"), "utf8"), "the key");
});

test("a unit of another project is not replaced", async ({ write, run }) => {
  write({ "shop/compose.yaml": project(), "shop-web/compose.yaml": project() });
  await run(0, "apply shop");
  assert.match(await run(1, "apply shop-web"), "shop-web.service belongs to the Compose project shop");
});

for (const name of ["shop.service", "shop-web.service", "shop-default-network.service"]) {
  test(`a project does not replace the plain unit ${name}`, async ({ write, run, units }) => {
    write({ [`plain/${name}`]: service, "shop/compose.yaml": project() });
    await run(0, "apply plain");
    await run(0, "render shop/compose.yaml -o rendered");

    assert.match(await run(1, "apply shop"), /already called.*name: NAME/s);
    assert.match(await run(1, "apply rendered"), "already called");
    assert.equal(
      [...units.values()].map(({ text }) => text),
      [service],
    );

    await run(0, `destroy ${name}`);
    await run(0, "apply shop");
    const before = structuredClone([...units.values()]);

    for (const command of ["apply plain", "apply plain --dry-run", "diff plain"]) {
      assert.match(await run(1, command), `${name} belongs to the Compose project shop`);
    }

    write({ "plain/flotilla.toml": `owns = ["${name}"]` });
    assert.match(await run(1, "apply plain --prune --yes"), `first run flotillactl destroy ${name}`);
    assert.equal([...units.values()], before);

    await run(0, `destroy ${name}`);
    await run(0, "apply plain");
    assert.is(units.get(name).text, service);
  });
}

test("a project's unit is replaced on purpose, with a warning", async ({ write, run }) => {
  const warning = "Warning: shop-web.service belongs to the Compose project shop, and is replaced";
  write({ "plain/shop-web.service": service, "shop/compose.yaml": project() });
  await run(0, "apply shop");
  assert.match(await run(7, "apply plain --prune --dry-run"), warning);

  write({
    "own/compose.yaml": "name: shop\nx-flotilla: {}\nservices: { other: { image: other } }",
    "own/shop-web.service": service,
  });
  assert.match(await run(7, "apply own --dry-run"), warning);
  assert.match(await run(0, "start --replace plain/shop-web.service"), warning);
});

test("render writes what apply uses, with replicas, and secrets only for their owner", async ({
  write,
  run,
  units,
  place,
}) => {
  write({ "shop/compose.yaml": project("  worker: { image: w, scale: 2 }\n") });
  await run(0, "apply shop");
  assert.is(units.get("shop-worker@2.service").desired, "launched");

  await run(0, "render shop/compose.yaml -o out");
  assert.is(statSync(place("out/shop-web.env")).mode & 0o777, 0o600);

  await run(0, "apply out --prune --dry-run");
  await run(0, "render shop/compose.yaml -o out --diff");
  write({ "shop/compose.yaml": project().replace("A=1", "A=hunter2") });
  assert.not.match(await run(1, "render shop/compose.yaml -o out --diff"), "hunter2");
});

test("a mounted directory is not searched for units, and its archive depends only on its contents", async ({
  write,
  link,
  run,
  place,
}) => {
  const files = {
    "shop/site/a.service": "[broken",
    [`shop/site/${"long/".repeat(60)}é`]: "text",
    "shop/site/flotilla.toml": "",
  };

  write({ "shop/compose.yaml": project("  a: { image: a, volumes: ['./site:/site:ro'] }\n"), ...files });
  link("shop/site/broken", "nowhere");
  assert.match(await run(7, "apply shop --dry-run"), "shop-a.service");

  await run(0, "render shop/compose.yaml -o out");
  assert.match(readFileSync(place("out/shop-a.files.tar"), "utf8"), `path=site/${"long/".repeat(60)}é`);

  write(files);
  await run(0, "render shop/compose.yaml -o out --diff");
});

test("a container keeps the script of an earlier release until it changes", async ({ write, run, units }) => {
  const earlier = releasedComposeScript(release070);

  const scriptOf = (service: string) =>
    units.get(`shop-${service}.service`).files.find(({ name }) => name === "shop.prepare.sh").text;

  const release = (db: number, scale: number) =>
    write({
      "shop/compose.yaml": project(`  db: { image: "db:${db}" }\n  job: { image: j, scale: ${scale} }\n`),
    });

  release(1, 2);
  await run(0, "render shop/compose.yaml -o former");
  write({ "former/shop.prepare.sh": earlier });
  await run(0, "apply former");

  const before = structuredClone(units);
  assert.match(await run(0, "apply shop"), "keeps its definition from an earlier release");
  assert.equal(units, before);

  release(2, 3);
  await run(0, "apply shop");

  assert.equal(["web", "job@1", "job@3", "db"].map(scriptOf), [
    earlier,
    earlier,
    earlier,
    placeholderScript(),
  ]);

  await run(0, "apply shop --rerender");
  assert.is(scriptOf("web"), placeholderScript());
});

for (const [generation, lacking] of [
  [1, /^X-Compose\w+=.*\n/gm],
  [2, /^X-ComposeGeneration=.*\n/gm],
]) {
  test(`a project of generation ${generation} changes only with --rerender, and keeps its paths and names`, async ({
    write,
    run,
    units,
    place,
    cluster,
  }) => {
    findEverything(cluster);
    saveEverything(cluster);
    write({
      "shop/compose.yaml": project("  db: { image: db, volumes: ['data:/data'] }\nvolumes: { data: }\n"),
    });
    await run(0, "render shop/compose.yaml -o former");

    for (const name of readdirSync(place("former"))) {
      const text = readFileSync(place(`former/${name}`), "utf8");
      write({ [`former/${name}`]: text.replace(lacking, "").replaceAll("shop_default", "shop-default") });
    }

    await run(
      0,
      "submit",
      ...readdirSync(place("former")).flatMap((name) =>
        /\.(container|service)$/.test(name) ? `former/${name}` : [],
      ),
    );

    const before = structuredClone(units);
    assert.match(await run(1, "apply shop"), /earlier conversion.*shop-db.service.*apply --rerender/s);
    assert.equal(units, before);

    assert.match(await run(7, "diff shop --rerender"), "+X-ComposeGeneration=3");
    await run(0, "apply shop --rerender");
    assert.match(units.get("shop-default-network.service").text, "NetworkName=shop-default\n");

    const mountOf = (all) => /^Volume=.*/m.exec(all.get("shop-db.service").text)[0];
    assert.is(mountOf(units), mountOf(before));
    assert.match(units.get("shop-db.service").text, "X-ComposeGeneration=3");
  });
}

test("replicas start after a slow dependency, although apply has stopped waiting", async ({
  write,
  run,
  cluster,
  units,
}) => {
  write({
    "shop/compose.yaml": project(
      "  a: { image: a, scale: 2, depends_on: { web: { condition: service_healthy } } }\n",
    ),
  });

  for (const { sick } of Object.values(cluster.machines)) {
    sick.set("podman healthcheck run shop-web", { kind: "bad", reason: "importing" });
  }

  await run(6, "apply shop --timeout 1");
  assert.is(units.get("shop-a@2.service").desired, "launched");
});

test("move succeeds although a container had failed before", async ({ write, run, cluster }) => {
  write({ "shop/compose.yaml": project("  side: { image: s }\n") });
  await run(0, "apply shop");

  const { machine } = cluster.replica.state.placements.get("shop-side.service");
  for (const { results } of Object.values(cluster.machines)) results.set("start shop-side.service", "failed");
  cluster.machines[machine].become("shop-side.service", "failed");
  assert.match(await run(0, "move shop"), "shop-side.service was failing before the move");
});

test("membership does not depend on the description", async ({ write, run, units }) => {
  write({ "shop/compose.yaml": project() });
  await run(0, "render shop/compose.yaml -o out");
  write({ "out/shop.service.d/name.conf": "[Unit]\nDescription=Our shop\n" });
  assert.not.match(await run(0, "apply out"), "X-Compose");

  await run(0, "stop shop");
  assert.is(units.get("shop-web.service").desired, "loaded");
});

test("a read-only directory is created, unless that would restart a container", async ({
  write,
  run,
  units,
}) => {
  const mounting = (name: string, item: string): string => `  ${name}: { image: a, volumes: [${item}] }\n`;

  // This gives the unit that 0.6.0 made of the short form.
  write({
    "shop/compose.yaml": project(
      mounting("a", "{ type: bind, source: /srv/m, target: /m, read_only: true }"),
    ),
  });

  await run(0, "apply shop");
  const { text } = units.get("shop-a.service");
  write({ "shop/compose.yaml": project(mounting("a", "/srv/m:/m:ro") + mounting("b", "/srv/m:/m:ro")) });
  await run(0, "apply shop");
  await run(0, "apply shop");
  assert.is(units.get("shop-a.service").text, text);
  assert.match(units.get("shop-b.service").text, " directory /srv/m\n");
});

test("the private files of a shipped directory are secrets", async ({ write, run, place }) => {
  write({
    "shop/compose.yaml": project("  a: { image: a, volumes: [./tls:/tls:ro], env_file: tls/env }\n"),
    "shop/tls/key": "hunter2",
    "shop/tls/env": "A=hunter2",
    "shop/tls/closed/inner": "hunter2",
  });

  for (const name of ["key", "env", "closed"]) chmodSync(place(`shop/tls/${name}`), 0o700);
  await run(0, "render shop/compose.yaml -o out");

  const read = (suffix: string): string => readFileSync(place(`out/shop-a.${suffix}`), "utf8");
  assert.equal(read("container").match(/(?<=:)\/tls[^:]*/g), ["/tls/key", "/tls/closed/inner", "/tls"]);
  assert.is(read("key.secret"), "hunter2");
  assert.match(read("files.tar"), "tls/closed/inner");
  assert.not.match(read("files.tar"), "hunter2");

  write({ "shop/tls/closed/large": "x".repeat(200_000) });
  assert.match(await run(1, "render shop/compose.yaml"), "large is private");
});

test("render reads the named file, and searches its directories for Docker's DNS server", async ({
  write,
  run,
}) => {
  write({
    "shop/.env": "COMPOSE_FILE=compose.yaml",
    "shop/compose.yaml": project(),
    "shop/other.yaml": project("  a: { build: app, volumes: [./conf:/c:ro] }\n"),
    "shop/app/a.conf": "resolver 127.0.0.11;",
    "shop/conf/sites/b.conf": "resolver 127.0.0.11;",
  });

  assert.match(await run(0, "render shop/other.yaml"), /a\.conf names Docker's.*also for \S+b\.conf/);
});

test("a project can have a virtual address and a failover delay", async ({ write, run, units }) => {
  write({ "shop/compose.yaml": project("x-flotilla: { address: 192.0.2.77/24, failover_delay: 1m }\n") });
  await run(0, "apply shop");
  assert.match(units.get("shop.service").text, "Address=192.0.2.77/24\nFailoverDelay=60s\n");
});

test("an additional build context must not contain the cluster's keys", async ({ write, run }) => {
  write({
    "shop/compose.yaml": project("  a: { build: { context: app, additional_contexts: [all=.] } }\n"),
    "shop/app/Dockerfile": "",
    "shop/prod.flotilla/state.json": "{}",
  });

  assert.match(await run(1, "apply shop"), "context all contains the cluster's keys");
});

test("a new project with data takes the cluster's default storage", async ({ write, run, cluster }) => {
  write({
    "shop/compose.yaml": project("  db: { image: db, volumes: ['data:/data'] }\nvolumes: { data: }\n"),
  });
  await cluster.ask("POST", "/v1/default-storage", { body: { storage: "sync" } });
  assert.match(await run(1, "apply shop --dry-run"), "cannot create a synchronous volume");
});

test.run();
