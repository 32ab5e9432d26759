import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The files that were recorded from a release. `index` is the last log entry in its snapshot. */
function recorded(commit: string, cluster: string, index: number) {
  const path = (name: string) => fileURLToPath(new URL(`${commit}-${name}`, import.meta.url));
  const text = (name: string) => readFileSync(path(name), "utf8");
  const listed = (name: string): Record<string, unknown>[] => JSON.parse(text(`list-${name}.json`));
  const state = () => JSON.parse(text("snapshot").split("\n")[1] ?? "");
  return { commit, cluster, index, path, text, listed, state };
}
export type Release = ReturnType<typeof recorded>;

export const first = recorded("e39e1f7", "91eea4dd-5c25-4664-967c-0be447903fc0", 111);
export const latest = recorded("1601904", "df83e80d-4d04-43a9-b080-ef1ba00ba39c", 172);
export const releases = [first, latest];
