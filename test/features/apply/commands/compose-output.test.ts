import * as assert from "uvu/assert";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeGenerator, saveEverything } from "./generator.ts";

const test = workspaceSuite("the output for a Compose project");

const shop = (web = "", more = ""): Record<string, string> => ({
  "shop/compose.yaml": `services:\n  db: { image: db }\n  web: { image: web, ${web} }\n${more}`,
});

function findEverything({ machines }): void {
  for (const { link } of Object.values(machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((question) => [question, "found"])),
    });
  }
}

test.before.each(fakeGenerator);

test("apply ends with the addresses of the project", async ({ write, run, cluster }) => {
  write(shop(`ports: ["8080:80", "192.0.2.9:53:53/udp"], x-flotilla: { routes: [shop.example.org] }`));
  const output = await run(0, "apply shop");
  const { address } = cluster.replica.state.machines.get(cluster.home("shop.service"));
  assert.match(output, "Warning: https://shop.example.org does not work yet: no proxy");
  assert.match(output, `publishes web at https://shop.example.org (not working yet), ${address}:8080`);

  write({ "proxy/flotilla.toml": '[[render]]\ntemplate = "caddy.service"\n' });
  await run(0, "apply proxy");

  assert.match(
    await run(0, "apply shop"),
    `Project shop publishes web at https://shop.example.org, ${address}:8080, 192.0.2.9:53/udp\n`,
  );
  assert.match(output, "shop-db.service: will be launched");

  write(shop(`ports: ["8080:80"]`, "x-flotilla: { address: 192.0.2.77/24 }"));
  assert.match(await run(0, "apply shop"), `publishes web at 192.0.2.77:8080, ${address}:8080\n`);
});

test("apply names the public address at which a port answers too", async ({ write, run, cluster }) => {
  for (const { link } of Object.values(cluster.machines)) {
    link.readExposure = async () => ({
      publicAddresses: [],
      sourceAddresses: ["198.51.100.7", "2001:db8::7"],
    });
  }

  write(shop(`ports: ["8080:80", "192.0.2.9:81:81"]`));
  assert.match(await run(0, "apply shop"), /publishes web at \S+:8080, 198.51.100.7:8080, 192.0.2.9:81\n/);
});

test("ready, cluster status and diff name the project and its services", async ({ write, run, cluster }) => {
  write(shop());
  await run(0, "apply shop");
  assert.match(await run(0, "ready --no-look"), /to \S+: project shop \(db, web\)\n/);

  write(shop("user: '1'", "  cache: { image: cache }"));
  assert.match(await run(7, "apply shop --dry-run"), "Project shop: cache new, web changed\n");

  cluster.machines[cluster.home("shop.service")].become("shop-web.service", "failed");
  assert.match(
    await run(0, "cluster status"),
    /project {3}shop on \S+, 1 of 2 services running \(not web\)\n/,
  );
  assert.match(
    await run(1, "ready --no-look"),
    ": project shop (db, web)\nproject shop (db, web) is failing",
  );
});

test("a changed setting of a service is shown once, and in full as JSON", async ({ write, run }) => {
  write(shop("command: serve"));
  await run(0, "apply shop");
  write(shop("command: work"));

  assert.is((await run(7, "apply shop --dry-run")).match(/^ +\+Exec=.*work/gm).length, 1);
  assert.match(await run(7, "apply shop --dry-run --json"), '--- cluster/shop-web.service"');
});

test("the removal of a container says whether it has data", async ({ write, run, cluster }) => {
  findEverything(cluster);
  const volumes = "volumes: { data: {} }";
  write(shop('volumes: ["data:/data"]', `  other: { image: other, volumes: ["data:/data"] }\n${volumes}`));
  await run(0, "apply shop");

  write(shop('volumes: ["data:/data"]', volumes));
  assert.match(
    await run(1, "apply shop --prune --yes"),
    /other.service is exclusive and may have data.*checkout/s,
  );

  write({ "shop/compose.yaml": `services:\n  web: { image: web, volumes: ["data:/data"] }\n${volumes}` });
  await run(0, "destroy shop-other");
  const output = await run(1, "apply shop --prune --yes");
  assert.match(output, "shop-db.service is exclusive, although it mounts no data");
  assert.not.match(output, /may have data|checkout/);
  await run(0, "apply shop --prune --yes --prune-data");
});

test("apply says once that data have no backup", async ({ write, run, cluster }) => {
  findEverything(cluster);
  saveEverything(cluster);

  const notesOf = async (directory, files) => {
    write(files);
    return (await run(0, `apply ${directory}`)).match(/\S+ has no backup: .*/g)?.join() ?? "";
  };

  const withVolume = (more) => shop(`volumes: ["data:/data"], ${more}`, "volumes: { data: {} }");
  assert.is(await notesOf("shop", shop()), "");
  assert.match(await notesOf("shop", withVolume("")), /^shop has no backup[^,]+x-flotilla.backup$/);
  assert.is(await notesOf("shop", withVolume("user: '1'")), "");

  const plain = (name, lines) => ({
    "units/restic.env": "RESTIC_PASSWORD=secret\n",
    [`units/${name}.service`]: `[Service]\nExecStart=/bin/x\n[X-Flotilla]\nData=/var/lib/${name}\nDataStandby=yes\n${lines}`,
  });

  assert.is(await notesOf("units", plain("a", "DataBackup=/srv/backups\n")), "");
  assert.match(await notesOf("units", plain("b", "")), /^b.service has no backup[^,]+DataBackup=$/);
  assert.is(await notesOf("units", plain("b", "DataInterval=30s\n")), "");
});

test("a needless dataset gets one warning, and all of them as JSON", async ({ write, run, cluster }) => {
  findEverything(cluster);
  write({ ...shop("volumes: [./home:/home]"), "shop/home/a": "text" });

  const text = await run(7, "apply shop --dry-run");
  assert.match(text, "stateful, only for ./home");
  assert.not.match(text, "part of the project's data");

  const json = await run(7, "diff shop --json");
  assert.match(json, "part of the project's data");
  assert.not.match(json, '"topic"');
});

test("the name of a service suggests its unit", async ({ write, run }) => {
  write(shop());
  await run(0, "apply shop");
  assert.match(await run(1, "exec db sh"), "did you mean shop-db.service?");
});

test("a slow start names healthcheck.start_period, and the former file clears the rollback", async ({
  write,
  run,
  cluster,
  units,
}) => {
  write(shop());
  await run(0, "apply shop");

  for (const { link } of Object.values(cluster.machines)) {
    link.checkHealth = async () => ({ kind: "bad", reason: "refused" });
  }

  write(shop("healthcheck: { test: check, interval: 1s }"));
  assert.match(await run(1, "apply shop"), "raise healthcheck.start_period");

  await run(1, "apply shop --no-retry");
  assert.ok(units.get("shop-web.service").undone);

  const placements = structuredClone(cluster.replica.state.placements);
  write(shop());
  await run(0, "apply shop");
  assert.not.match(await run(0, "cluster status"), "rolled back");
  assert.equal(cluster.replica.state.placements, placements);
});

const unitOption = /\b[A-Z][a-z]\w+=|\[X-F/;

test("a project without a machine is explained with the keys of its file", async ({ write, run }) => {
  write(shop("", "x-flotilla: { metadata: [disk=none] }"));
  assert.match(await run(1, "apply shop"), "flotillactl unload shop\n");

  const commands = {
    "why shop-web": 0,
    "list-units": 0,
    "cluster status": 0,
    "ready --no-look": 1,
  };

  for (const [command, status] of Object.entries(commands)) {
    const output = await run(status, command);
    assert.match(output, "x-flotilla.metadata", output);
    assert.not.match(output, unitOption, output);
  }
});

test("the warnings and refusals of a project name no option of a unit file", async ({ write, run }) => {
  const published = 'ports: ["8080:80"], x-flotilla: { routes: [shop.example.org] }';
  write(shop(published, "x-flotilla: { address: 192.0.2.77/24 }"));
  write({ "blog/compose.yaml": "services: { web: { image: web } }\nx-flotilla: { address: 192.0.2.77/24 }" });

  const commands = {
    "apply shop": 0,
    "apply blog": 1,
    "backup list shop": 1,
    "backup run shop-db": 1,
    "data import shop --yes": 1,
  };

  for (const [command, status] of Object.entries(commands)) {
    const output = await run(status, command);
    assert.not.match(output, unitOption, output);
  }
});

test.run();
