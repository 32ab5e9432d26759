// Every start creates a new container, so a move would repeat a job that has completed, and the job may overwrite what users have
// written since. Its completion is therefore recorded in the project's dataset, where it travels and is restored with its result.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { filesDirectory } from "../../../core/lease/paths.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import { parseVolumeWord, startWordsOf } from "../decisions/start-line.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { objectOf, settingOf } from "../options/objects.ts";
import { withAddedSteps } from "./added-steps.ts";
import { kindByPorts } from "./servers.ts";

/** A disposable directory is empty on the next machine. The other lines need a running container. */
const needsEveryStart = /^X-ComposeStorage=kind=disposable |^ExecStartPost=(podman exec |.* await_health )/m;

/** Whether a job leaves its result in the machine's memory: in a tmpfs volume, or in the kernel, as one that runs sysctl does. */
function hasVolatileResult(catalog: Catalog, { text, requires }: Unit): boolean {
  const words = startWordsOf(text);
  const written = words
    .flatMap((word, index) => parseVolumeWord(word, words[index - 1]) ?? [])
    .flatMap(({ source, options }) => (options.includes("ro") ? [] : source));

  const writesTmpfs = requires
    .flatMap((other) => objectOf("Volume", catalog.get(other)?.text) ?? [])
    .some((volume) => settingOf(volume, "Type") === "tmpfs" && written.includes(volume.name));

  const writesData = written.some((source) => source.startsWith(dataDirectoryOf("")));
  return writesTmpfs || (words.includes("--privileged") && !writesData);
}

/** Whether the project's dataset records that this container has completed. */
export function isRecordedJob(catalog: Catalog, unit: Unit): boolean {
  const { name, compose, isOneshot, mayComplete, text } = unit;
  if (!compose?.service || !(isOneshot || (mayComplete && kindByPorts(unit) !== "server"))) return false;

  const project = `${compose.project}.service`;
  const hasData = catalog.get(project)?.flotilla.data !== undefined;
  if (!hasData || ![...catalog.requirements(name)].includes(project)) return false;

  return !needsEveryStart.test(text) && !hasVolatileResult(catalog, unit);
}

/** Starts the container through job.sh. If it is no oneshot service, only the leader can tell its completion: see servers.sh. */
export function withJobRecord({ catalog }: View, record: UnitRecord): UnitRecord {
  const unit = catalog.get(record.name);
  if (!unit?.compose || !isRecordedJob(catalog, unit)) return record;

  const { project, service } = unit.compose;
  const script = shellScript("features/containers/scripts/job.sh", {
    PROJECT: project,
    UNIT: unit.name,
    RECORD: `${dataDirectoryOf(project)}/completed-${service}`,
    HASH: record.hash,
    SECRETS: (record.files ?? []).flatMap(({ name, isSecret }) => (isSecret ? `'${name}'` : [])).join(" "),
  });

  const text = record.text.replace(/^ExecStart=/m, `$&/bin/sh ${filesDirectory}/%n/flotilla-job.sh start `);
  const lines = (path: string): string[] =>
    unit.isOneshot ? [`ExecStartPost=/bin/sh ${path} complete`] : [];
  return withAddedSteps({ ...record, text }, { name: "job", script: withDurableWrites(script), lines });
}
