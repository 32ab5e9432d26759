import { shellScript } from "../../../util/shell-script.ts";

const parts = [
  "util/durable.sh",
  "features/containers/scripts/pull.sh",
  "features/containers/scripts/path-state.sh",
  "features/containers/scripts/compose-data.sh",
  "features/health/scripts/container-check.sh",
  "features/containers/scripts/lifecycle.sh",
  "features/containers/scripts/compose.sh",
] as const;

/** The script that prepares the containers of a Compose project: today's, or that in the archived files of a release. */
export const composeScript = (release?: Readonly<Record<string, string>>): string =>
  parts.map((path) => (release ? (release[`src/${path}`] ?? "") : shellScript(path))).join("");
