// Bundles the page that members serve: texts that the bundle of flotillad carries.
import { readFileSync } from "node:fs";
import { build, transform } from "esbuild";

export async function bundlePage() {
  const { outputFiles, metafile } = await build({
    entryPoints: ["src/page/main.ts"],
    write: false,
    bundle: true,
    minify: true,
    metafile: true,
    format: "esm",
    target: "es2022",
    logLevel: "warning",
  });

  const style = readFileSync("src/page/page.css", "utf8");
  return {
    html: readFileSync("src/page/page.html", "utf8"),
    css: (await transform(style, { loader: "css", minify: true })).code,
    js: outputFiles[0].text,
    inputs: Object.keys(metafile.inputs),
  };
}
