import { isBelow } from "../../../../core/unit/values.ts";
import { projectOf } from "../../options/compose.ts";
import { isQuadlet, serviceOf } from "../../options.ts";
import type { Conversion } from "./convert.ts";
import type { Finding } from "./findings.ts";

// What a new version of a project would do to the data of the version that the cluster has.

interface KnownUnit {
  readonly name: string;
  readonly description: string;
  readonly text?: string | undefined;
}

/** The directories of the dataset that a container mounts. Each has a command that prepares it. */
export const dataOf = ({ text = "" }: Pick<KnownUnit, "text">): string[] =>
  [...text.matchAll(/^ExecStartPre=\S+ \S+ (?:volume|empty_volume|data_file) "?(.+?)"? --image=/gm)].flatMap(
    ([, path]) => path ?? [],
  );

/** `known` are the units of the cluster. */
export function judgeChange(
  { name: project, files, hasDataset }: Pick<Conversion, "name" | "files" | "hasDataset">,
  known: readonly KnownUnit[],
  at: string,
  isPruning = false,
): Finding[] {
  const wanted = files
    .filter(({ name }) => isQuadlet(name))
    .map(({ name, text }) => ({ name: serviceOf(name), data: dataOf({ text }) }));

  const writers = known.filter((unit) => dataOf(unit).length > 0);
  const former = writers.filter((unit) => projectOf(unit) === project);
  const warning = (message: string): Finding => ({ kind: "warning", at, message });

  if (!hasDataset && !known.some((unit) => projectOf(unit) === project)) {
    const hasService = (other: string, name: string): boolean =>
      wanted.some((one) => one.data.length > 0 && one.name === project + name.slice(other.length));

    const others = [...new Set(writers.flatMap((unit) => projectOf(unit) ?? []))];
    return others
      .filter((other) => writers.every((unit) => projectOf(unit) !== other || hasService(other, unit.name)))
      .map((other) =>
        warning(
          `${project} is a new project, and starts with empty volumes; if it is the project ${other} under a new name, add the line name: ${other}`,
        ),
      );
  }

  // Without --prune a removed unit keeps running, and a database's lock file does not work between containers.
  const removed = former.filter(({ name }) => !wanted.some((one) => one.name === name));
  const errors = removed.flatMap((old): Finding | [] => {
    const isShared = (path: string): boolean => dataOf(old).includes(path);
    const heir = wanted.find(({ name, data }) => {
      const before = former.filter((one) => one.name === name).flatMap(dataOf);
      return data.some((path) => isShared(path) && !before.includes(path));
    });
    if (!heir || isPruning) return [];

    const message = `${heir.name} would use ${heir.data.find(isShared)} while ${old.name} still does; use --prune, or first run flotillactl destroy ${old.name}, which keeps the data`;
    return { kind: "error", at, message };
  });

  const mounted = wanted.flatMap(({ data }) => data);
  const fate =
    mounted.length > 0
      ? "its files stay in the dataset, and a renamed volume or directory starts empty"
      : "its files stay on the present machine, and are no longer replicated or backed up";

  const hidden = [...new Set(former.flatMap(dataOf))].filter(
    (path) => !mounted.some((one) => isBelow(path, one)),
  );
  return [...errors, ...hidden.map((path) => warning(`no container mounts ${path} any more: ${fate}`))];
}
