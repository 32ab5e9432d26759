// Bundles the page that members serve: texts that the bundle of flotillad carries. A button calls the function of
// its command, so the build fails if the code that the page calls needs Node or the hooks of the features.
import { readFileSync } from "node:fs";
import { relative, resolve } from "node:path";
import { build, transform } from "esbuild";

const browserPackages = ["preact", "damerau-levenshtein"];

/** The functions of flotillactl that need a terminal. page/session.ts has their counterparts. */
const replaced = new Map([
  [resolve("src/cli/output/terminal.ts"), "logProgress, print, showProgress, tell"],
  [resolve("src/cli/session.ts"), "uninterruptible"],
]);

/**
 * The page's buttons run the code of the commands. The parts of their files that the page does not call are left out,
 * together with everything that only those import.
 */
const commandsInBrowser = {
  name: "commands-in-browser",
  setup(builder) {
    builder.onResolve({ filter: /^[^.]/ }, ({ path }) =>
      browserPackages.includes(path) ? undefined : { external: true, sideEffects: false },
    );

    builder.onResolve({ filter: /^\..*\.ts$/ }, ({ path: given, resolveDir, namespace }) => {
      const path = resolve(resolveDir, given);
      const isReplaced = replaced.has(path) && namespace === "file";
      return { path, namespace: isReplaced ? "replaced" : "file", sideEffects: false };
    });

    builder.onLoad({ filter: /./, namespace: "replaced" }, ({ path }) => ({
      contents: `export * from "./${relative(".", path)}";
        export { ${replaced.get(path)} } from "./src/page/session.ts";`,
      resolveDir: resolve("."),
    }));
  },
};

/** A browser would fail on these only when somebody presses the button. It has neither Node nor the features' hooks. */
function refuseNode(js, { imports }) {
  const [found] =
    /.{0,60}(\b(Buffer|process)\.\w|loadRoles\().{0,60}/.exec(js) ?? imports.map(({ path }) => path);
  if (found) throw new Error(`the web UI uses code that needs Node: ${found}`);
}

export async function bundlePage() {
  const { outputFiles, metafile } = await build({
    entryPoints: ["./src/page/main.ts"],
    write: false,
    bundle: true,
    minify: true,
    metafile: true,
    format: "esm",
    target: "es2022",
    logLevel: "warning",
    define: { "process.stdout.isTTY": "true" },
    plugins: [commandsInBrowser],
  });

  const [output] = Object.values(metafile.outputs);
  refuseNode(outputFiles[0].text, output);

  const style = readFileSync("src/page/page.css", "utf8");
  return {
    html: readFileSync("src/page/page.html", "utf8"),
    css: (await transform(style, { loader: "css", minify: true })).code,
    js: outputFiles[0].text,
    inputs: Object.keys(metafile.inputs),
  };
}
