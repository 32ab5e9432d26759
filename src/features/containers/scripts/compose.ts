import { isReleasedComposeScript } from "../../../compat/released-programs.ts";
import { shellScript } from "../../../util/shell-script.ts";

const parts = [
  "util/durable.sh",
  "features/containers/scripts/pull.sh",
  "features/containers/scripts/path-state.sh",
  "features/containers/scripts/compose-data.sh",
  "features/containers/scripts/compose-paths.sh",
  "features/containers/scripts/compose-files.sh",
  "features/health/scripts/container-check.sh",
  "features/containers/scripts/lifecycle.sh",
  "features/containers/scripts/working-directory.sh",
  "features/containers/scripts/compose.sh",
] as const;

let script: string | undefined;

/** The script that prepares the containers of a Compose project. */
export const composeScript = (): string => (script ??= parts.map((path) => shellScript(path)).join(""));

/** What a cluster stores instead of the script. Its text must never change. */
export const placeholderScript = (): string =>
  shellScript("features/containers/scripts/compose-placeholder.sh");

/** Whether this is the script of some release, or the placeholder, as opposed to one that the user has edited. */
export const isShippedScript = (text: string): boolean =>
  text === placeholderScript() || text === composeScript() || isReleasedComposeScript(text);
