import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { features, order } from "../features/list.ts";
import { flotillactlPage, flotilladPage, unitPage } from "./pages.ts";
import { render } from "./roff.ts";

// Writes the manual pages into the given directory. Their contents come only from --help and from the parsers.

enableFeatures(features, order);
await loadRoles("options");
const directory = process.argv[2] ?? "dist/man";
const { version } = JSON.parse(readFileSync("package.json", "utf8")) as { version: string };
mkdirSync(directory, { recursive: true });

for (const page of [await flotillactlPage(), flotilladPage(), await unitPage()]) {
  writeFileSync(`${directory}/${page.name}.${page.section}`, render(page, version));
}
