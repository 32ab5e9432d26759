// `flotillactl backup upgrade` must render an old backup unit again, but the parameters from which it was rendered are
// not stored. This file recovers them from the unit's text. It trusts them only if the old template turns them into
// exactly that text.

import { isDeepStrictEqual } from "node:util";
import { parseUnitFile } from "../../core/unit/file.ts";
import { unitHash } from "../../core/unit/unit.ts";
import { splitWords } from "../../core/unit/values.ts";
import { isBtrfsBackup } from "../../features/datasets/decisions/known-faults.ts";
import { btrfsScript } from "../../features/datasets/scripts/program.ts";
import { findShippedDirectory } from "../../template/find.ts";
import { renderTemplate } from "../../template/render.ts";
import { renderArgument } from "../../template/settings.ts";
import type { Settings } from "../../template/template.ts";
import { parseTemplate } from "../../template/template.ts";
import { FlotillaError } from "../../util/error.ts";
import { parseToml } from "../../util/toml.ts";
import { type ReleasedFiles, readReleases } from "../released-templates.ts";

/**
 * Renders a backup or restore unit of an earlier release with today's template. The settings are read from the unit, and count only
 * if that release renders the same unit from them. Returns undefined otherwise: the unit was edited.
 */
export async function upgradeBackupUnit(text: string): Promise<string | undefined> {
  // Of a btrfs unit, only the script has changed, and it needs the name of the service.
  if (isBtrfsBackup(text)) {
    const tag = /^Backup=(.+)\.service$/m.exec(text)?.[1]?.replaceAll("%", "%%");
    return text.replace(
      /^Environment=BACKUP_SCRIPT=.*\n/m,
      (line) => `${line}Environment=BACKUP_TAG=${tag}\n`,
    );
  }

  const name = /^Restore=/m.test(text) ? "restore.service" : "backup.service";
  const hashOf = (unit: string): string => unitHash(parseUnitFile(unit, name));
  const found = Object.entries(settingsIn(text));

  for (const release of await readReleases()) {
    const template = parseTemplate(name, release[`templates/${name}.njk`] ?? "");
    const settings = Object.fromEntries(
      found.filter(([key, value]) => value !== undefined && key in template.parameters),
    );

    try {
      if (hashOf(renderTemplate(template, settings, release).text) !== hashOf(text)) continue;
    } catch (error) {
      if (error instanceof FlotillaError) continue; // That release refuses these settings, so it did not render the unit.
      throw error;
    }

    const { own, hook } = splitHook(settings, release, name);

    // The first release never saved a stopped service, and the user's `before` may produce the files that are saved.
    const stopped = own.before && own.stopped === undefined ? { stopped: false } : {};
    return (
      await renderArgument(name, { ...own, ...stopped }, hook && `${await findShippedDirectory()}/${hook}`)
    ).text;
  }

  return undefined;
}

/** Today's btrfs-copy.sh in place of that of any release. Returns undefined if the script was edited. */
export async function upgradeBtrfsScript(text: string): Promise<string | undefined> {
  const current = btrfsScript();
  const released = (await readReleases()).flatMap(Object.values);
  return text === current || released.includes(text) ? current : undefined;
}

/** Separates the user's own settings from those of a shipped hook file. */
function splitHook(
  settings: Settings,
  release: ReleasedFiles,
  template: string,
): { own: Settings; hook?: string } {
  if (settings.kind !== undefined) return { own: settings };

  const main = template === "backup.service" ? "before" : "after";
  for (const [path, text] of Object.entries(release)) {
    if (!text.startsWith(`# For ${template}:`)) continue;

    const values = parseToml(text);
    if (values[main] !== settings[main]) continue;

    const own = Object.entries(settings).filter(([key, value]) => !isDeepStrictEqual(values[key], value));
    return { own: Object.fromEntries(own), hook: path.replace("templates/", "") };
  }

  return { own: settings };
}

function settingsIn(text: string): Settings {
  const { entries } = parseUnitFile(text, "unit");

  const values = (key: string): string[] =>
    entries.flatMap((entry) =>
      entry.kind === "assignment" && entry.key === key ? [entry.value.replaceAll("%%", "%")] : [],
    );

  const words = (line = ""): string[] => splitWords(line, "drop") ?? [];
  const command = (line = ""): string[] => words(line.replaceAll("$$", "$"));

  const variable = (name: string): string | undefined =>
    values("Environment")
      .flatMap(words)
      .find((word) => word.startsWith(`${name}=`))
      ?.slice(name.length + 1);

  // From release 0.2.0 on, each command is `/bin/sh -es FUNCTION ARGUMENT...`.
  const isEmbedded = values("StandardInputText").length > 0;

  const hook = (line?: string): string | undefined =>
    command(line)[isEmbedded ? 3 : 2]?.replace('[ "$BACKUP_STOPPED" != yes ] || exit 0; ', "");

  const [secret, ...files] = values("Secret").flatMap(words);
  const options = [...(variable("BACKUP_RESTIC") ?? "").matchAll(/ -o "((?:[^"\\]|\\.)*)"/g)].map(
    ([, option = ""]) => option.replace(/\\(.)/g, "$1"),
  );

  const isFollowing = variable("BACKUP_COPY") !== undefined;
  const isManaged = values("ReplicationKey").length > 0;
  const key = /'\$BACKUP_FILES\/(.*?)'/.exec(options.at(-1) ?? "")?.[1];
  const pruneMinutes = /(?:\.pruned" -mmin -| -es expire )(\d+)/.exec(text)?.[1];

  return {
    name: variable("BACKUP_TAG"),
    directory: variable("BACKUP_DIRECTORY"),
    repository: variable("RESTIC_REPOSITORY"),
    kind: variable("BACKUP_KIND"),
    follow: isManaged ? "cluster" : isFollowing ? key : undefined,
    secret,
    files: isFollowing && !isManaged ? files.slice(0, -1) : files,
    options: isFollowing ? options.slice(0, -1) : options,
    environment_file: secret === undefined ? values("EnvironmentFile")[0] : undefined,
    group: values("MachineOf").length === 0,
    before: hook(values("ExecStartPre").at(isEmbedded ? -1 : 1)),
    stopped: variable("BACKUP_STOPPED") !== undefined,
    after: variable("RESTORE_AFTER") ?? hook(values("ExecStopPost")[0]),
    verify: variable("BACKUP_VERIFY"),
    verify_after: variable("RESTORE_VERIFY") !== undefined,
    exclude: command(values("ExecStart")[0])
      .slice(isEmbedded ? 3 : 4)
      .map((word) => word.replace("--exclude=", "")),
    keep: command(values("ExecStartPost")[0]).slice(4),
    prune_hours: pruneMinutes && Number(pruneMinutes) / 60,
    max_age: values("BackupMaxAge")[0] ?? "",
    verify_every: values("BackupVerify")[0] ?? "",
    limit_s: values("TimeoutStartSec")[0],
  };
}
