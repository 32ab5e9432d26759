// `shared-cluster.ts FILE...` runs test files one after another on one cluster. They must need no special cluster.toml
// and no package but git, and all but the last must leave the machines in the cluster.
import { mkdirSync, rmSync } from "node:fs";
import { pathToFileURL } from "node:url";

// As under uvu's own command, suites are queued until exec() is called. This must precede any import of uvu.
Object.assign(globalThis, { UVU_DEFER: 1, UVU_QUEUE: [[null]] });
const { exec, suite } = await import("uvu");
const { openScene, shareScene } = await import("./scene.ts");

const files = process.argv.slice(2);
const scene = await openScene(import.meta.url, "", ["git"]);
shareScene(scene);
for (const file of files) {
  const reset = suite(file);
  reset("begins on an empty cluster", async () => {
    await scene.untilWhole();
    const { units } = await scene.client().units();
    if (units.length > 0) await scene.expect("destroy", ...units.map(({ name }) => name));
    rmSync(`${scene.rig.directory}/units`, { recursive: true });
    mkdirSync(`${scene.rig.directory}/units`);
  });
  reset.run();
  await import(pathToFileURL(file).href);
}
await exec();
