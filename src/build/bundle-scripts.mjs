import { readdirSync, readFileSync } from "node:fs";

/** An esbuild plugin that embeds the .sh files in the folders of src/, where shell-script.ts finds them. */
export const embedScripts = {
  name: "embed-scripts",
  setup({ initialOptions }) {
    const src = new URL("..", import.meta.url);
    const scripts = readdirSync(src, { recursive: true })
      .filter((path) => /\/.*\.sh$/.test(path) && !path.startsWith("build/"))
      .sort()
      .map((path) => [path, readFileSync(new URL(path, src), "utf8")]);

    const FLOTILLA_SCRIPTS = JSON.stringify(Object.fromEntries(scripts));
    initialOptions.define = { ...initialOptions.define, FLOTILLA_SCRIPTS };
  },
};
