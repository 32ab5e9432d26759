// A template can also be rendered for plain systemd, without a cluster. Templates have no [Install], because a unit in
// a cluster must never start by itself. This file adds what such a unit needs to start at boot, and checks the options
// that only a cluster understands.

import { resolve } from "node:path";
import { quote } from "../core/machine/ssh/shell.ts";
import { type Assignment, parseUnitFile } from "../core/unit/file.ts";
import { contextOf, isSet, lastOf } from "../core/unit/parse-context.ts";
import { parseUnit } from "../core/unit/unit.ts";
import { parseBoolean } from "../core/unit/values.ts";
import { FlotillaError } from "../util/error.ts";
import { assignmentsOf } from "./escaping.ts";
import { exampleSettings, exampleUnit, needsCluster, type RenderedUnit, renderTemplate } from "./render.ts";
import type { Template } from "./template.ts";

export const isSystemdDirectory = (path: string): boolean => /\/systemd\/(system|user)$/.test(resolve(path));

const hasInstall = (text: string): boolean =>
  assignmentsOf(text).some(({ section }) => section === "Install");

/** The target that should start the unit at boot, or the reason why none should. */
function bootOf({ name, text }: RenderedUnit): { readonly target?: string; readonly reason?: string } {
  const unit = parseUnit(name, text);
  const ctx = contextOf(unit);
  if (unit.runsOnce) return { reason: "runs once, unless a timer repeats it" };
  if (isSet(ctx, "Unit", "StopWhenUnneeded")) return { reason: "starts with the unit that requires it" };
  if (lastOf(ctx, "X-Flotilla", "Access")?.text === "exclusive") {
    return { reason: "not at boot, because another machine may have the volume by then" };
  }

  return { target: /^(timer|socket|path)$/.test(unit.type) ? `${unit.type}s.target` : "multi-user.target" };
}

/** Ordering such a unit after the network can make a cycle, which systemd breaks by not starting one of its units. */
const mayPrecedeNetwork = (text: string): boolean =>
  assignmentsOf(text).some(({ key, value }) =>
    key === "Before"
      ? /network|dhcp/i.test(value)
      : key === "DefaultDependencies" && parseBoolean(value) === false,
  );

const NETWORK = ["Wants=network-online.target\n", "After=network-online.target\n"];

/** What a unit needs to start at boot. */
function bootSettingsOf(unit: RenderedUnit, directory: string): { needsNetwork: boolean; install: string } {
  const { target } = bootOf(unit);
  const isOfUser = directory !== "" && resolve(directory).endsWith("/systemd/user");
  return {
    needsNetwork: unit.name.endsWith(".service") && !isOfUser && !mayPrecedeNetwork(unit.text),
    install: target
      ? `\n[Install]\nWantedBy=${isOfUser ? target.replace("multi-user", "default") : target}\n`
      : "",
  };
}

/** Adds the lines that the [Unit] section lacks, and creates it if necessary. */
function withUnitLines(text: string, lines: readonly string[]): string {
  const { entries } = parseUnitFile(text, "unit");
  const texts = entries.map((entry) => entry.text);
  const added = lines.filter((line) => !texts.includes(line)).join("");

  const last = entries.findLastIndex((entry) =>
    entry.kind === "assignment"
      ? entry.section === "Unit" && !entry.raw.endsWith("\\")
      : entry.text.trim() === "[Unit]",
  );

  if (last >= 0) {
    texts.splice(last + 1, 0, added);
  } else {
    texts.splice(
      entries.findIndex(({ kind }) => kind === "section"),
      0,
      `[Unit]\n${added}\n`,
    );
  }

  return texts.join("");
}

/** Adds what a unit needs to start at boot, unless it has an [Install] section. */
export function withBootSettings(unit: RenderedUnit, directory = ""): string {
  if (hasInstall(unit.text)) return unit.text;

  const { needsNetwork, install } = bootSettingsOf(unit, directory);

  // A local mount whose source is on a network file system would cause an ordering cycle at boot.
  const text = unit.text.replace(/\n?$/, "\n").replace(/^Options=bind$/m, "$&,_netdev");
  return (needsNetwork ? withUnitLines(text, NETWORK) : text) + install;
}

/**
 * Returns what plain systemd ignores. `shipped` is the unit's template, if it comes with Flotilla.
 * @throws FlotillaError `template-render` if the unit would lack its backups or its files
 */
export function checkStandalone(unit: RenderedUnit, shipped: Template | undefined): string[] {
  const clusterOptions = (text: string): string[] =>
    assignmentsOf(text).flatMap(({ section, key }) =>
      /^X-(Fleet|Flotilla)$/.test(section) ? `${key}=` : [],
    );

  // The user has not asked for the options that even the example for plain systemd has.
  const example =
    shipped && !needsCluster(shipped) ? renderTemplate(shipped, exampleSettings(shipped)).text : "";

  const usual = clusterOptions(example);
  const ignored = [...new Set(clusterOptions(unit.text))].filter((option) => !usual.includes(option));

  const mentions = (pattern: RegExp): boolean =>
    assignmentsOf(unit.text).some(({ key, value }) => key !== "StandardInputText" && pattern.test(value));

  const refuse = (message: string, hint: string): never => {
    throw new FlotillaError("template-render", message, { at: unit.name, hint });
  };

  if (assignmentsOf(unit.text).some(asksForCopy)) {
    refuse(
      "without a cluster, no backup or standby copy would be made",
      "remove that setting, and use the templates backup.service and backup.timer",
    );
  }

  if (mentions(/\/flotilla-files\/|^\/run\/flotilla-volumes\//)) {
    refuse(
      "the unit reads a password, file or volume that only a cluster provides",
      "remove that setting, and name a path on the machine in a drop-in",
    );
  }

  return [
    ignored.length > 0 && `only a cluster acts on ${ignored.join(", ")}; plain systemd ignores such settings`,
    mentions(/\w\.flotilla(?![\w.-])/) && "names in .flotilla resolve only in a cluster",
    !hasInstall(unit.text) &&
      bootOf(unit).target !== undefined &&
      "the unit has no [Install] section, so systemctl enable will not start it at boot; --standalone adds one",
  ].filter((warning) => warning !== false);
}

const asksForCopy = ({ section, key, value }: Assignment): boolean =>
  section === "X-Flotilla" &&
  /^Data(Backup|Standby)$/.test(key) &&
  value !== "" &&
  parseBoolean(value) !== false;

/** The shell commands of the example. `argument` names the template. Throws the errors of `renderTemplate`. */
export function exampleCommands(template: Template, argument = template.name): readonly string[] {
  const settings = exampleSettings(template);
  const sets = Object.entries(settings)
    .filter(([name, value]) => value !== template.parameters[name]?.default)
    .flatMap(([name, value]) => [value].flat().map((one) => `--set ${quote(`${name}=${String(one)}`)}`));

  const unit = renderTemplate(template, settings);
  const reason = hasInstall(unit.text) ? undefined : bootOf(unit).reason;
  const name = quote(exampleUnit(template));

  return [
    ["flotillactl render", quote(argument), ...sets, "--standalone --verify -o /etc/systemd/system"].join(
      " ",
    ),
    `systemctl daemon-reload && systemctl ${reason ? `start ${name}  # ${reason}` : `enable --now ${name}`}`,
  ];
}
