// Runs the script of bundle-client.ts. The first run of each command saves the code that V8 has compiled for it.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { Script } from "node:vm";

const filename = fileURLToPath(new URL("build/client.js", import.meta.url));
const cache = `${filename}.${process.argv.find((word) => /^[a-z][a-z-]{0,30}$/.test(word))}`;
const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
const script = new Script(readFileSync(filename).toString(), { filename, cachedData });

if (!cachedData) {
  process.on("exit", () => {
    // Other clients may be starting.
    writeFileSync(`${cache}.${process.pid}`, script.createCachedData());
    renameSync(`${cache}.${process.pid}`, cache);
  });
}

await script.runInThisContext()(createRequire(import.meta.url), import.meta.url);
