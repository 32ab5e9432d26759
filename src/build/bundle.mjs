// Bundles the two programs into dist/: plain JavaScript that runs on any machine with Node 26 and nothing else.
// Code that one verb alone needs is split off, so that the client starts in a blink.
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { basename, dirname, resolve } from "node:path";
import { build } from "esbuild";
import { bundlePage } from "./bundle-page.mjs";
import { embed, embedScripts, engineAlone } from "./bundle-scripts.mjs";

/** ssh2's native accelerators are optional and never built here. */
const noNativeCode = {
  name: "no-native-code",
  setup(b) {
    b.onResolve({ filter: /\.node$|^cpu-features$/ }, (args) => ({ path: args.path, namespace: "absent" }));
    b.onLoad({ filter: /.*/, namespace: "absent" }, () => ({ contents: 'throw new Error("not built")' }));
  },
};

/** An `import` of node:http reads all its exports, and so loads Node's WebSocket client and HTTP/2. `require` does not. */
const httpOnDemand = {
  name: "http-on-demand",
  setup(b) {
    b.onResolve({ filter: /^node:http$/ }, ({ kind, path }) =>
      kind === "import-statement" ? { path, namespace: "required" } : undefined,
    );

    b.onLoad({ filter: /.*/, namespace: "required" }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};

/** zod's translations are a third of its size, and English does not come from this index. */
const noTranslations = {
  name: "no-translations",
  setup(b) {
    b.onLoad({ filter: /zod[\\/]v4[\\/]locales[\\/]index\.js$/ }, () => ({ contents: "export {};" }));
  },
};

const common = ["session", "command", "connection/contexts", "../features/list", "commands/listings"];

const commonImports = common
  .map((name) => `import ${JSON.stringify(resolve(`src/cli/${name}.ts`))};\n`)
  .join("");

/**
 * One file of all that flotillactl's commonest commands load. esbuild by itself makes a file of each set of modules that the
 * same commands share, and each file that a start opens costs it about a millisecond. `entries`: whatever is loaded on demand.
 */
const together = (entries) => ({
  name: "together",
  setup(b) {
    b.onLoad({ filter: /\.ts$/ }, ({ path }) =>
      entries.has(path) ? { contents: commonImports + readFileSync(path, "utf8"), loader: "ts" } : undefined,
    );
  },
});

/** Commands that parse units load the `options` role of every feature. One generated module saves a file for each. */
const optionsTogether = {
  name: "options-together",
  setup(b) {
    const hooksIn = (feature) =>
      ["options.ts", "options/hooks.ts"]
        .map((file) => resolve("src/features", feature, file))
        .find(existsSync);

    const features = readdirSync("src/features").filter(
      (feature) =>
        hooksIn(feature) && /^ *options:/m.test(readFileSync(`src/features/${feature}/feature.ts`, "utf8")),
    );

    b.onLoad({ filter: /features\/[\w-]+\/feature\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, "utf8").replace(
        /import\("\.\/options(\/hooks)?\.ts"\)/,
        `import("all-options").then(({ all }) => all[${JSON.stringify(basename(dirname(path)))}])`,
      ),
      loader: "ts",
    }));

    b.onResolve({ filter: /^all-options$/ }, () => ({ path: "options", namespace: "generated" }));
    b.onLoad({ filter: /^options$/, namespace: "generated" }, () => ({
      contents: [
        commonImports,
        ...features.map(
          (feature, i) => `import { hooks as h${i} } from ${JSON.stringify(hooksIn(feature))};`,
        ),
        `export const all = { ${features.map((feature, i) => `"${feature}": { hooks: h${i} }`)} };`,
      ].join("\n"),
      resolveDir: resolve("src"),
    }));
  },
};

const { inputs: pageInputs, ...page } = await bundlePage();
const { version } = JSON.parse(readFileSync("package.json", "utf8"));

const bundle = (plugins, isWritten) =>
  build({
    entryPoints: { flotillactl: "src/cli/main.ts", flotillad: "src/daemon/main.ts" },
    outdir: "dist.new",
    write: isWritten,
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    target: "node26",
    chunkNames: "chunk/[name]-[hash]",
    legalComments: "linked",
    metafile: true,
    // ssh2 looks for a helper of Windows beside itself as it is loaded; an ES module has no __dirname.
    define: {
      FLOTILLA_VERSION: JSON.stringify(version),
      __dirname: '"."',
    },
    external: ["systemd-journald", "fsevents", "chokidar"],
    banner: {
      js: "import { createRequire as __createRequire } from 'node:module'; const require = __createRequire(import.meta.url);",
    },
    plugins: [
      engineAlone,
      embedScripts,
      embed(/api\/routes\/page\.ts$/, "FLOTILLA_PAGE", page),
      noNativeCode,
      httpOnDemand,
      noTranslations,
      optionsTogether,
      ...plugins,
    ],
    logLevel: "warning",
  });

const { metafile: apart } = await bundle([], false);
const entries = Object.values(apart.outputs).flatMap(({ entryPoint }) => entryPoint ?? []);
const { metafile } = await bundle([together(new Set(entries.map((path) => resolve(path))))], true);

/** The licences of everything that was bundled: they travel with it. */
function licences(inputs) {
  const packages = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  return [...packages].sort().map((folder) => {
    const { name, version, license, licenses } = JSON.parse(readFileSync(`${folder}/package.json`, "utf8"));
    const texts = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    return [
      `${name} ${version} (${license ?? licenses.map(({ type }) => type).join(" OR ")})`,
      ...texts.map((file) => readFileSync(`${folder}/${file}`, "utf8")),
    ].join("\n\n");
  });
}

writeFileSync(
  "dist.new/LICENSES.txt",
  licences([...Object.keys(metafile.inputs), ...pageInputs]).join(`\n\n${"-".repeat(80)}\n\n`),
);

// Whoever runs the old bundle right now goes on with it.
await rm("dist.old", { recursive: true, force: true });
await rename("dist", "dist.old").catch(() => {});
await rename("dist.new", "dist");
await rm("dist.old", { recursive: true, force: true });
