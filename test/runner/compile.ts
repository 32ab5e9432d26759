// Starting tsx costs more than most test files do. The sources are therefore compiled once, module by module.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { build, transform } from "esbuild";
import { bundleClient } from "../cli/bundle-client.ts";
import { compiledPath, sharedClient } from "./compiled.ts";

const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()["`])\.\.?\/[^"`\n]+\.(?:ts|mjs|json)(?=["`])/g;

/** zod has about a hundred modules, which most test files would load one by one. */
const ZOD = compiledPath("zod");

async function compileModule(file: string): Promise<void> {
  const { code } = await transform(readFileSync(file, "utf8"), {
    loader: "ts",
    sourcefile: file,
    target: "node20",
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    // Modules find their data files beside the source.
    define: { "import.meta.url": JSON.stringify(pathToFileURL(file)) },
  });

  const linked = code
    .replace(' from "zod";', ` from "${pathToFileURL(ZOD)}";`)
    .replace(RELATIVE_IMPORT, (path) =>
      path.endsWith(".ts") ? `${path}.mjs` : pathToFileURL(resolve(dirname(file), path)).href,
    );

  mkdirSync(dirname(compiledPath(file)), { recursive: true });
  writeFileSync(compiledPath(file), linked);
}

export const filesBelow = (directory: string, suffix: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(suffix))
    .map((file) => join(directory, file))
    .sort();

export async function compileSources(): Promise<void> {
  // V8 does not notice that cached code belongs to another script of the same length.
  rmSync(sharedClient, { recursive: true, force: true });
  await Promise.all([
    bundleClient(sharedClient),
    build({ entryPoints: ["zod"], outfile: ZOD, bundle: true, format: "esm", minifyWhitespace: true }),
    ...[...filesBelow("src", ".ts"), ...filesBelow("test", ".ts")].map(compileModule),
  ]);
}
