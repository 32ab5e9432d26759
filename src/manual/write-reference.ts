import { writeFileSync } from "node:fs";
import { referencePages } from "./reference.ts";

for (const [file, text] of Object.entries(await referencePages()))
  writeFileSync(`docs/reference/${file}`, text);
