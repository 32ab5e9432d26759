import { mkdir, readFile, rm } from "node:fs/promises";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { embedScripts, engineAlone } from "../../../src/build/bundle-scripts.mjs";
import { applyEdits, type Edit } from "./mutants/mutant.ts";
import { mutants } from "./mutants/mutants.ts";
import type { Outcome } from "./outcome.ts";
import type { simulate } from "./whole/run.ts";
import type { ThemeName } from "./whole/themes/themes.ts";

/** What is simulated: a cluster under a theme, or its members alone, which then change more often. */
export type Scene = "members" | ThemeName;

const root = fileURLToPath(new URL("../../..", import.meta.url));

/**
 * Builds the simulation, with a mutant applied to a copy of the source. One build plays either `members` or all other scenes.
 * Throws if the source lacks the text that the mutant replaces.
 */
export async function plant(
  name?: string,
  scene: Scene = sceneOf(name),
): Promise<(seed: number, scene?: Scene) => Promise<Outcome>> {
  if (name !== undefined && !mutants[name]) throw new Error(`mutants are ${Object.keys(mutants).join(", ")}`);

  const edits = name === undefined ? [] : (mutants[name]?.edits ?? []);
  const directory = `${root}node_modules/.cache/flotilla-sim/${process.pid}-${name}-${scene}`;
  const outfile = `${directory}/run.mjs`;
  await mkdir(directory, { recursive: true });

  try {
    await build({
      entryPoints: [`${root}test/tools/sim/${scene === "members" ? "raft.ts" : "whole/run.ts"}`],
      ...{ outfile, bundle: true, format: "esm", platform: "node", logLevel: "error" },
      // Some packages are CommonJS and ask for Node's own modules.
      banner: {
        js: 'import { createRequire as requireFor } from "node:module"; const require = requireFor(import.meta.url);',
      },
      plugins: [embedScripts, engineAlone, edited(edits)],
    });

    const run: typeof simulate = (await import(pathToFileURL(outfile).href)).simulate;
    return (seed, played = scene) => run(seed, name, played === "members" ? undefined : played);
  } finally {
    await rm(directory, { recursive: true });
  }
}

export const sceneOf = (name: string | undefined): Scene =>
  (name === undefined ? undefined : mutants[name]?.scene) ?? "whole";

function edited(edits: readonly Edit[]): Plugin {
  return {
    name: "planted",
    setup: (bundle) => {
      for (const [file, own] of Map.groupBy(edits, (edit) => edit.file)) {
        const filter = new RegExp(`/${file.replaceAll(".", "\\.")}$`);
        bundle.onLoad({ filter }, async ({ path }) => ({
          contents: applyEdits(await readFile(path, "utf8"), own),
          loader: "ts",
        }));
      }
    },
  };
}
