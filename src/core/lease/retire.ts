import { shellScript } from "../../util/shell-script.ts";
import { givenUpDirectory, runDirectory } from "./paths.ts";

export const retireScript = (): string =>
  shellScript("core/lease/retire.sh", { RUN_DIRECTORY: runDirectory, GIVEN_UP_DIRECTORY: givenUpDirectory });
