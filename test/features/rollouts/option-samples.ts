import { plain, times } from "../../core/unit/option-samples.ts";

export const samples = {
  AutoRollback: [plain, "yes", "no"],
  MinHealthyTime: [plain, ...times],
};
