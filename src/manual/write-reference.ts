import { writeFileSync } from "node:fs";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { features } from "../features/list.ts";
import { referencePages } from "./reference.ts";

enableFeatures(features);
await loadRoles("options");
for (const [file, text] of Object.entries(await referencePages()))
  writeFileSync(`docs/reference/${file}`, text);
