// A script that writes the generated pages of docs/reference. reference.ts produces their text.

import { writeFileSync } from "node:fs";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { features, order } from "../features/list.ts";
import { referencePages } from "./reference.ts";

enableFeatures(features, order);
await loadRoles("options");

for (const [file, text] of Object.entries(await referencePages())) {
  writeFileSync(`docs/reference/${file}`, text);
}
