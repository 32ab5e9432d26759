// SQLite keeps committed rows in a write-ahead log beside the database. If only the database is mounted, the log is among
// the container's own files, which every start discards. The conversion refuses such a mount, but it cannot know what an
// empty file will become. This file adds a step that mounts the log of such a file too.

import { posix } from "node:path";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { mayContainState } from "../../datasets/options/state-directories.ts";
import { parseVolumeWord, START_LINE, startWordsOf } from "../decisions/start-line.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import { composeScript } from "./compose.ts";

const textFile = /\.(json|ya?ml|toml|conf|ini|log|txt)$/;

/** The result is not stored, so it restarts nothing. */
export function withDatabaseLogs(record: UnitRecord): UnitRecord {
  const { text, files } = record;
  const step = /^(ExecStartPre=\S+ \S+\.prepare\.sh) other_volumes /m.exec(text)?.[1];

  // A script that the user has edited may lack the function.
  if (step === undefined || !files?.some((file) => file.text === composeScript())) return record;

  const mounts = startWordsOf(text).flatMap(
    (word, index, words) => parseVolumeWord(word.replaceAll("\\x20", " "), words[index - 1]) ?? [],
  );

  const mayBeFile = (source: string): boolean =>
    source.startsWith(dataDirectoryOf(""))
      ? [source, `"${source}"`].some((word) => text.includes(` data_file ${word} `))
      : source.startsWith("/") && mayContainState(source);

  const hasPlaceForLog = (file: string): boolean =>
    mounts.some(({ target }) => target === `${file}-wal` || isBelow(posix.dirname(file), target));

  const lines = mounts
    .filter(({ source, options }) => !options.includes("ro") && mayBeFile(source))
    .filter(({ target }) => !textFile.test(target) && !hasPlaceForLog(target))
    // The paths pass through an environment file, which has other escapes than a command line.
    .filter(({ source, target }) => !/["'\\]/.test(source + target))
    .map(
      ({ source, target, options }) => `${step} database_log "${source}" "${target}" "${options.join(",")}"`,
    );

  return { ...record, text: text.replace(START_LINE, (start) => [...lines, start].join("\n")) };
}
