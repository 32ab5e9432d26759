// Starting tsx costs more than most test files do. The sources are therefore compiled once, module by module.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { transform } from "esbuild";

const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()["`])\.\.?\/[^"`\n]+\.(?:ts|mjs|json)(?=["`])/g;

/** Below node_modules, where imports of packages still resolve. */
export const compiledPath = (file: string): string => `node_modules/.cache/tests/${file}.mjs`;

async function compileModule(file: string): Promise<void> {
  const { code } = await transform(readFileSync(file, "utf8"), {
    loader: "ts",
    sourcefile: file,
    target: "node20",
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    // Modules find their data files beside the source.
    define: { "import.meta.url": JSON.stringify(pathToFileURL(file)) },
  });
  const linked = code.replace(RELATIVE_IMPORT, (path) =>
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
  await Promise.all([...filesBelow("src", ".ts"), ...filesBelow("test", ".ts")].map(compileModule));
}
