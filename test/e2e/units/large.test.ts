import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openScene, startOf } from "../fixtures/scene.ts";

// Large directories on real members, beside a service whose lease must be renewed meanwhile.

const scene = await openScene(import.meta.url);
const { expect, rig, write } = scene;
const sleeper = "[Service]\nExecStart=/bin/sleep infinity\n";

await expect("lease", "--ttl=10000"); // A busy host must not cause a failover.
await expect("start", write("guarded.service", sleeper, "[X-Flotilla]", "Exclusive=yes"));
const home = await scene.home("guarded.service");
const started = await startOf(home, "guarded.service");

async function apply(name, files) {
  const directory = `${rig.directory}/${name}`;
  mkdirSync(directory, { recursive: true });
  for (const [file, text] of Object.entries(files)) writeFileSync(`${directory}/${file}`, text);
  await expect("apply", directory);
  assert.match(await expect("apply", directory, "--dry-run"), /^\d+ unchanged/m);
  assert.is(await startOf(home, "guarded.service"), started);
}

test("a unit of 200 KB with a file of 200 KB starts, and can be changed", async () => {
  const variables = Array.from({ length: 2_000 }, (_, index) => `Environment=V${index}=${"0".repeat(80)}\n`);
  for (const version of ["1", "2"]) {
    await apply("long", {
      "long.service": `${sleeper}${variables.join("")}[X-Flotilla]\nFile=long.txt\n`,
      "long.txt": version.repeat(200_000),
    });
  }

  const machine = await scene.home("long.service");
  assert.is(await machine.exec("head", "-c1", "/run/flotilla-files/long.service/long.txt"), "2");
});

test("500 services with Data= are submitted", async () => {
  const services = Array.from({ length: 500 }, (_, index) => [
    `s${index}.service`,
    `${sleeper}[X-Flotilla]\nData=/var/lib/s${index}\nDataBackup=/srv/nas/b/s${index}\n`,
  ]);

  await apply("many", {
    ...Object.fromEntries(services),
    "restic.env": "RESTIC_PASSWORD=example\n",
    "flotilla.toml": 'submit = ["s*"]\n',
  });

  assert.is((await expect("list-unit-files")).match(/^s\d+\.service/gm).length, 500);
});

test.run();
