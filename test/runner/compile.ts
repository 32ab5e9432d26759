// Loading the sources costs Node more than most test files do. The sources are therefore compiled once, for load.cjs.
import { execFile } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { isBuiltin } from "node:module";
import { join, relative } from "node:path";
import { promisify } from "node:util";
import { build, type Plugin } from "esbuild";
import { engineAlone } from "../../src/build/bundle-scripts.mjs";
import { bundleClient } from "../cli/bundle-client.ts";
import { compiledDirectory, compiledPath, sharedClient } from "./compiled.ts";

/** These start programs that lie beside their files, so Node loads them itself. */
const UNBUNDLED = ["esbuild", "typescript"];

export const filesBelow = (directory: string, suffix: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(suffix))
    .map((file) => join(directory, file))
    .sort();

/** Compiles each module by itself, so that stack traces name it. Returns what they import from packages. */
async function compileModules(files: string[]): Promise<Set<string>> {
  const { metafile } = await build({
    entryPoints: files.map((file) => ({ in: file, out: file })),
    outdir: compiledDirectory,
    outExtension: { ".js": ".mjs" },
    format: "esm",
    platform: "node",
    target: "node26",
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    metafile: true,
    logLevel: "error",
  });

  const imports = Object.values(metafile.outputs).flatMap((output) => output.imports.map(({ path }) => path));
  return new Set(imports.filter((path) => /^[@a-z]/.test(path) && !isBuiltin(path)));
}

/** Lets `require` load what an `import` statement would. */
const imported: Plugin = {
  name: "imported",
  setup(bundle) {
    bundle.onResolve({ filter: /^imported:/ }, ({ path }) => ({ path, namespace: "imported" }));
    bundle.onLoad({ filter: /^/, namespace: "imported" }, ({ path }) => ({
      contents: `export * as namespace from "${path.slice("imported:".length, -".mjs".length)}";`,
      resolveDir: ".",
    }));
  },
};

/** One script for the whole package, whose parts may share state. Returns its path. */
async function bundlePackage(name: string, paths: readonly string[]): Promise<string> {
  const outfile = `${compiledDirectory}/packages/${name}.js`;
  const loaders = paths.map((path) => `"${path}": () => require("imported:${path}.mjs").namespace`);

  await build({
    stdin: { contents: `export const paths = { ${loaders} };`, sourcefile: "paths.mjs", resolveDir: "." },
    outfile,
    bundle: true,
    format: "iife",
    globalName: "bundled",
    platform: "node",
    target: "node26",
    define: { __dirname: '"."' },
    external: ["fsevents", "chokidar", "cpu-features", "*.node"],
    plugins: [imported, engineAlone],
    banner: { js: "(function (require) {" },
    footer: { js: "return bundled.paths; })" },
    logLevel: "error",
  });

  return outfile;
}

const packageOf = (path: string): string => /^(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? path;

export async function compileSources(): Promise<void> {
  // V8 does not notice that cached code belongs to another script of the same length.
  rmSync(compiledDirectory, { recursive: true, force: true });

  const files = [...filesBelow("src", ".ts"), ...filesBelow("test", ".ts"), "test/runner/seed.mjs"];
  const [imports] = await Promise.all([compileModules(files), bundleClient(sharedClient)]);

  const names = [...new Set([...imports].map(packageOf))].filter((name) => !UNBUNDLED.includes(name));
  const pathsIn = (name: string) => [...imports].filter((path) => packageOf(path) === name);
  const scripts = await Promise.all(names.map((name) => bundlePackage(name, pathsIn(name))));

  const packed = [...files.map(compiledPath), ...scripts].map((path) => relative(compiledDirectory, path));
  await promisify(execFile)(process.execPath, [
    "--experimental-vm-modules",
    "test/runner/pack.cjs",
    compiledDirectory,
    ...packed,
  ]);
}
