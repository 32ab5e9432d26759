import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openCluster } from "../../tools/rig/cluster.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { openScene } from "../fixtures/scene.ts";

// Each service appends its name to a file when it starts. After a rename, the file must have both names.

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 20000\ngrace_ms = 3000\n", poolPackages);
const { rig } = scene;
const { expect } = openCluster(rig, 300_000);
const address = rig.machines[0].address.replace(/\d+$/, "50");

const appending = (name, path) =>
  `[Service]\nEnvironment=NAME=${name}\nExecStartPre=/bin/sh -c 'echo $NAME >>${path}'\nExecStart=/bin/sleep infinity\n`;

function apply(owns, files) {
  const directory = `${rig.directory}/renamed`;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
  writeFileSync(`${directory}/flotilla.toml`, `owns = ["${owns}"]`);
  for (const [file, text] of Object.entries(files)) writeFileSync(`${directory}/${file}`, text);

  return expect("apply", directory, "--prune", "--prune-data", "--prune-secrets", "--yes", "--timeout=120");
}

async function rename(owns, filesOf) {
  for (const name of ["former", "latter"]) await apply(owns, filesOf(name));
  assert.not.match(await scene.onAll("systemctl list-units --state=active"), "former");
}

const read = async (unit, path) => (await scene.home(unit)).exec("cat", path);

test("a global service", async () => {
  await rename("tick-*", (name) => ({
    [`tick-${name}.service`]: `${appending(name, "/run/names")}[X-Fleet]\nGlobal=yes\n`,
  }));
  assert.is(await scene.onAll("cat /run/names"), "former\nlatter\n".repeat(3));
});

test("a mount under a running service", async () => {
  await rename("mnt-*", (name) => ({
    [`mnt-${name}.mount`]: `[Mount]\nWhat=/srv/nas/data\nWhere=/mnt/${name}\nType=none\nOptions=bind\n`,
    "mnt-user.service": `[Unit]\nRequiresMountsFor=/mnt/${name}\n${appending(name, `/mnt/${name}/names`)}`,
  }));
  assert.is(await read("mnt-user.service", "/srv/nas/data/names"), "former\nlatter\n");
});

const options = `StateDirectory=app\n[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\nAddress=${address}/24\nSecret=key\n`;

const app = (name, more = "") => ({
  [`app-${name}.service`]: appending(name, "/var/lib/app/names") + more + options,
  key: name,
});

test("a service with data and an address", async () => {
  await rename("app-*", app);
  assert.is(await read("app-latter.service", "/var/lib/app/names"), "former\nlatter\n");
  assert.match(await (await scene.home("app-latter.service")).exec("ip", "address"), `${address}/`);
  await expect("backup", "run", "app-latter.service");
});

test("it returns with its secret and every write if its successor fails", async () => {
  const output = await apply("app-*", app("broken", "ExecStartPre=/bin/false\n")).catch(String);
  assert.match(output, "Restored: app-latter.service", output);
  assert.match(
    await read("app-latter.service", "/var/lib/app/names"),
    /^former\nlatter\n(broken\n)+latter\n$/,
  );
  assert.is(await read("app-latter.service", "/run/flotilla-files/app-latter.service/key"), "latter");
  assert.is((await scene.onAll("ip address")).split(`${address}/`).length, 2);
  await expect("backup", "run", "app-latter.service");
});

test.run();
