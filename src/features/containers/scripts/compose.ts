// Before a Compose container starts, a script prepares its directories and files. This file provides that script's
// text. The cluster stores only a placeholder, which supplied-script.ts replaces.

import { shellScript } from "../../../util/shell-script.ts";
import { programHash } from "../../datasets/scripts/released-programs.ts";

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
export const composeScript = (): string =>
  (script ??= parts
    .map((path) => shellScript(path, { TIME_LIMIT: shellScript("core/machine/time-limit.sh") }))
    .join(""));

/** What a cluster stores instead of the script. Its text must never change. */
export const placeholderScript = (): string =>
  shellScript("features/containers/scripts/compose-placeholder.sh");

const releasedScripts = [
  "3983ceb743feabfd",
  "534023738694739d",
  "c2e59e3e5e6ce553",
  "ac3a575bb118a461",
  "12618e1d145443c1",
];

/** Whether this is the script of some release, or the placeholder, as opposed to one that the user has edited. */
export const isShippedScript = (text: string): boolean =>
  text === placeholderScript() || text === composeScript() || releasedScripts.includes(programHash(text));
