// Tests start the client hundreds of times, and half of a run is spent on loading its modules. This build is a single script,
// whose compiled code launcher.mjs can cache. The rig tests run the client of dist/.

import { isBuiltin } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { embedScripts } from "../../src/build/bundle-scripts.mjs";

const source = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));

/** Bootstrap, uninstall and the roles of a member bring the whole cluster along, and have tests of their own. */
const withoutBootstrap: Plugin = {
  name: "without-bootstrap",
  setup(bundle) {
    bundle.onLoad({ filter: /commands\/bootstrap\.ts$/ }, () => ({
      contents: "export function define() {}",
    }));

    bundle.onResolve(
      { filter: /^\.\/(controller|requests|(fleet\/)?routes)(\/hooks)?\.ts$/ },
      ({ importer }) =>
        importer.endsWith("/feature.ts") ? { path: "hooks", namespace: "empty" } : undefined,
    );

    bundle.onLoad({ filter: /^/, namespace: "empty" }, () => ({ contents: "export const hooks = {};" }));
  },
};

/** A script cannot have import statements. */
const requiredBuiltins: Plugin = {
  name: "required-builtins",
  setup(bundle) {
    bundle.onResolve({ filter: /^[a-z]/ }, ({ path, kind }) =>
      isBuiltin(path) && kind !== "require-call" ? { path, namespace: "builtin" } : undefined,
    );

    bundle.onLoad({ filter: /^/, namespace: "builtin" }, ({ path }) => ({
      contents: `module.exports = require("${path}");`,
    }));
  },
};

export async function bundleClient(directory: string): Promise<void> {
  await build({
    entryPoints: [source],
    outfile: join(directory, "client.js"),
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    define: { FLOTILLA_VERSION: '"0.1.0"', __dirname: '"."', "import.meta.url": "launcherUrl" },
    external: ["fsevents", "chokidar", "cpu-features", "*.node"],
    plugins: [embedScripts, withoutBootstrap, requiredBuiltins],
    banner: { js: '(async (require, launcherUrl) => { "use strict";' },
    footer: { js: "})" },
    logLevel: "error",
  });
}
