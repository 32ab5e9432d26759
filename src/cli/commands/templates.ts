// `flotillactl templates` lists the shipped templates and explains their parameters. `flotillactl render` turns a
// template into a unit file, for a cluster or for plain systemd. The rendering itself is in template/.

import { execFile } from "node:child_process";
import { existsSync, realpathSync, statSync } from "node:fs";
import { chmod, chown, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { Command } from "commander";
import { refuseFaults } from "../../core/unit/parse-context.ts";
import { parseUnit } from "../../core/unit/unit.ts";
import { addEnvFileOption, type EnvFileOption } from "../../features/containers/commands/env-file-option.ts";
import { isQuadlet } from "../../features/containers/options.ts";
import type { RenderedUnit } from "../../template/render.ts";
import type { Rendering } from "../../template/settings.ts";
import type { Template } from "../../template/template.ts";
import { renameDurably } from "../../util/durable-file.ts";
import { FlotillaError } from "../../util/error.ts";
import { exitCodes, usageError } from "../exit.ts";
import { addShowValuesOption, unifiedDiff } from "../output/diff.ts";
import { print, printJson, printLines, tell } from "../output/terminal.ts";
import { readText } from "../units/local-unit.ts";

const filterHelp = `
Filters that keep systemd from reinterpreting a value, as in {{ password | quoteExec }}:
  quote              one word, for Environment= and lists of paths; in a .j2 file, one word for a shell, with % unescaped
  quoteExec          one argument of ExecStart= and other commands
  environment        NAME=value, or a list of these, for Environment=
  percent            text that is not split into words, as in Description=
  mountUnit          the name of the mount unit for a path
  systemdEscape      a part of a unit name
  systemdEscapePath  a path as a part of a unit name
  safe               no change and no refusal: the value is in systemd's syntax`;

function defineTemplates(command: Command): void {
  command
    .argument("[template]", "name of a shipped template, or path of a .njk or .j2 file")
    .option("--json", "print the result as JSON")
    .addHelpText("after", filterHelp)
    .action(async (name: string | undefined, { json }: { json?: boolean }) => {
      const { findTemplate, listTemplates } = await import("../../template/find.ts");
      const templates = name === undefined ? await listTemplates() : [await findTemplate(name)];
      if (json) printJson(templates.map(toJson));
      else if (name === undefined) await printList(templates);
      else for (const template of templates) await printExplanation(template, name);
    });
}

async function printList(templates: readonly Template[]): Promise<void> {
  const { formatTable } = await import("../output/table.ts");
  const rows = templates.map(({ name, summary }) => [name, summary]);
  printLines(formatTable([["TEMPLATE", "MEANING"], ...rows]));
}

async function printExplanation(template: Template, argument: string): Promise<void> {
  const { exampleCommands } = await import("../../template/standalone.ts");
  const { needsCluster } = await import("../../template/render.ts");
  const { name, summary, unit, needs, source, parameters } = template;

  print(
    `${name}: ${template.isPlain ? "no front matter; its parameters are the variables that it uses" : summary}`,
  );

  print(`renders ${unit}, from ${source}`);
  if (template.isPlain) {
    const { namesUsedAs, variablesOf } = await import("../../template/plain.ts");
    const optional = namesUsedAs(template, "optional");
    for (const variable of variablesOf(template).keys()) {
      print(`  ${variable}${optional.includes(variable) ? " (optional)" : ""}`);
    }

    return;
  }

  if (needs !== undefined) print(`needs ${needs}`);
  for (const [parameter, { type, default: value, meaning }] of Object.entries(parameters)) {
    const standard = value === undefined ? "required" : `default ${JSON.stringify(value)}`;
    print(`\n  ${parameter} (${type}, ${standard})\n      ${meaning}`);
  }

  if (template.files.length > 0) {
    print(`\nrequires a cluster; includes ${template.files.join(", ")}`);
  } else if (!needsCluster(template) && hasAllExamples(template)) {
    print("\nto install it with plain systemd, without a cluster:");
    for (const command of exampleCommands(template, argument)) print(`  ${command}`);
  }
}

/** Whether all required parameters have an example. A user's own template may lack some. */
const hasAllExamples = ({ parameters }: Template): boolean =>
  Object.values(parameters).every(
    ({ default: value, example }) => value !== undefined || example !== undefined,
  );

function toJson({ name, summary, unit, needs, source, parameters }: Template): object {
  const list = Object.entries(parameters).map(([parameter, { type, default: value, example, meaning }]) => ({
    name: parameter,
    type,
    default: value ?? null,
    example: example ?? null,
    required: value === undefined,
    meaning,
  }));

  return { name, summary, unit, needs: needs ?? null, source, parameters: list };
}

interface RenderOptions extends EnvFileOption {
  readonly set?: readonly string[];
  readonly values?: readonly string[];
  readonly standalone?: boolean;
  readonly output?: string;
  readonly verify?: boolean;
  readonly diff?: boolean;
}

function defineRender(command: Command): void {
  addEnvFileOption(addShowValuesOption(command))
    .argument(
      "<template>",
      "name of a shipped template (see flotillactl templates), or path of a .njk, .j2 or Compose file",
    )
    .option("--set <name=value>", "set a parameter; repeat the option to build a list", collect)
    .option(
      "--values <file>",
      "read parameters from a TOML, .json or .yaml file, or from a shipped hooks/NAME.toml; later files and --set take precedence",
      collect,
    )
    .option("-o, --output <dir>", "write the unit to this directory instead of standard output")
    .option(
      "--standalone",
      "render for plain systemd: add an [Install] section, and check for settings that need a cluster",
    )
    .option("--verify", "check the unit with systemd-analyze first")
    .option("--diff", "compare with the files in --output without writing; exit with status 1 if they differ")
    .addHelpText("after", filterHelp)
    .action(async (template: string, options: RenderOptions) => {
      if (options.diff && options.output === undefined) {
        throw usageError("--diff requires an output directory", "add --output DIR");
      }

      if (/\.ya?ml$/.test(template)) {
        if (options.set ?? options.values ?? options.standalone ?? options.verify) {
          throw usageError(
            "--set, --values, --standalone and --verify do not apply to a Compose file",
            "put variables in .env",
          );
        }

        const { renderCompose } = await import("../../features/containers/commands/compose-render.ts");
        return renderCompose(template, options);
      }

      if (options.envFile) throw usageError("--env-file applies only to a Compose file", "use --values");

      const { renderArgument } = await import("../../template/settings.ts");
      const unit = await prepare(await renderArgument(template, options.set ?? [], options.values), options);
      for (const warning of unit.warnings) tell(`Warning: ${unit.name}: ${warning}`);
      if (options.verify) await verify(unit);

      const files = await Promise.all(unit.files.map(readBeside));
      await deliver(unit, options);

      for (const file of files) {
        if (options.output !== undefined) {
          await deliver(file, options);
        } else {
          tell(
            `Note: ${unit.name} needs ${file.name} in the same directory; use --output to write both files`,
          );
        }
      }
    });
}

/** Adapts a rendering to its destination, and adds the warnings that apply there. */
async function prepare(unit: Rendering, options: RenderOptions): Promise<Rendering> {
  const { standalone, output } = options;
  const { name, shipped } = unit;
  if (unit.text.trim() === "") {
    throw new FlotillaError("template-render", "the rendered unit is empty, which systemd treats as masked", {
      at: name,
      hint: "check the template's conditions and their values; nothing was written",
    });
  }

  if (isQuadlet(name)) {
    if (!standalone && !options.verify) return unit;
    throw usageError(
      "--standalone and --verify do not apply to a Quadlet file",
      "omit them; to start it at boot, give it an [Install] section",
    );
  }

  const { isSystemdDirectory, checkStandalone, withBootSettings } = await import(
    "../../template/standalone.ts"
  );
  const isStandalone = standalone || (output !== undefined && isSystemdDirectory(output));

  // The user's own template is extended only on request.
  const text = standalone || (isStandalone && shipped) ? withBootSettings(unit, output) : unit.text;

  const { warnings } = parseUnit(name, text);
  refuseFaults(warnings);

  const ofUnit = warnings
    // Plain systemd does act on [Install].
    .filter(({ code }) => code !== "install-ignored")
    .map(({ at, message }) => `${at.replace(`${name}:`, "line ")}: ${message}`);

  const ofDestination = isStandalone ? checkStandalone({ name, text }, shipped) : [];
  return { ...unit, text, warnings: [...unit.warnings, ...ofUnit, ...ofDestination] };
}

function collect(value: string, before: readonly string[] = []): string[] {
  return [...before, value];
}

async function readBeside(path: string): Promise<RenderedUnit> {
  const text = await readText(path);
  if (text !== undefined) return { name: basename(path), text };

  throw new FlotillaError("template-unreadable", `file ${path} does not exist`, {
    hint: "the template lists this file in files = [...]; put it next to the template",
  });
}

async function deliver(unit: RenderedUnit, { output, diff }: RenderOptions): Promise<void> {
  if (output === undefined) return void process.stdout.write(unit.text);

  const file = join(output, unit.name);
  const before = await readText(file);
  if (before === "" || (existsSync(file) && realpathSync(file) === "/dev/null")) {
    throw usageError(
      `${file} is masked, and writing the unit would remove the mask`,
      `run systemctl unmask ${unit.name}, or delete the file`,
    );
  }

  if (!diff) return print(`${file} ${await writeUnit(output, unit, before)}`);

  const difference = unifiedDiff(before ?? "", unit.text, before === undefined ? "/dev/null" : file, file);
  printLines(difference);
  if (difference.length > 0) process.exitCode = exitCodes.failed;
}

/** Writes a unit file atomically, if its text has changed. It keeps its mode and, for root, its owner. */
async function writeUnit(directory: string, unit: RenderedUnit, before: string | undefined): Promise<string> {
  if (before === unit.text) return "unchanged";

  const file = join(directory, unit.name);
  const temporary = join(directory, `.${unit.name}.${process.pid}`);
  try {
    await mkdir(directory, { recursive: true });
    const old = statSync(file, { throwIfNoEntry: false });
    await writeFile(temporary, unit.text, { mode: old?.isFile() ? 0o600 : 0o666 });

    if (old?.isFile()) {
      if (process.getuid?.() === 0) await chown(temporary, old.uid, old.gid);
      await chmod(temporary, old.mode);
    }

    renameDurably(temporary, file);
    return before === undefined ? "created" : "updated";
  } catch (cause) {
    if (existsSync(temporary)) await rm(temporary);
    throw new FlotillaError("unit-not-written", `cannot write ${file}`, { cause });
  }
}

const verifyTimeoutMs = 20_000;

/** Whether systemd-analyze only advises against a setting, which still takes effect. */
const isAdvice = (line: string): boolean =>
  /Special user \S+ configured|KillMode=none|please use \w+= instead|automatically updating|below legacy directory/.test(
    line,
  ) && !/ignor/i.test(line);

/**
 * Checks a unit with this host's systemd. Things that systemd would ignore, such as an unknown option, count as faults.
 * @throws FlotillaError `verify-failed`; `systemd-analyze-failed` if there is no systemd-analyze (252 or later) to ask
 */
async function verify({ name, text }: RenderedUnit): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "flotilla-verify-"));
  try {
    const file = join(directory, name);
    await writeFile(file, text);

    const lines = (await analyze(file)).replaceAll(`${directory}/`, "").split("\n");

    const isMissing = (line: string) =>
      /: Command .* is not executable: No such file or directory$/.test(line);

    for (const line of lines.filter(isMissing)) {
      tell(`Note: ${line} (on this host; it may exist on the machines)`);
    }

    for (const line of lines.filter(isAdvice)) tell(`Warning: ${line}`);
    const faults = lines.filter((line) => line !== "" && !isMissing(line) && !isAdvice(line));
    if (faults.length > 0) {
      throw new FlotillaError("verify-failed", faults.join("\n"), {
        hint: "systemd would ignore or reject these settings; nothing was written",
      });
    }

    tell(`${name}: verified by systemd-analyze`);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Does not check the units that this one refers to, because they are on the machines, not here. */
function analyze(file: string): Promise<string> {
  const args = ["verify", "--man=no", "--recursive-errors=no", file];
  const options = { timeout: verifyTimeoutMs, env: { ...process.env, LC_ALL: "C", SYSTEMD_COLORS: "0" } };
  return new Promise((resolve, reject) => {
    execFile("systemd-analyze", args, options, (error, _, stderr) => {
      // A failure without output would otherwise count as a good unit.
      const hasCrashed = error !== null && (typeof error.code !== "number" || stderr.trim() === "");
      if (!hasCrashed) return resolve(stderr);

      reject(
        new FlotillaError("systemd-analyze-failed", "cannot run systemd-analyze", {
          hint: "use a host with systemd 252 or later, or omit --verify",
          cause: error,
        }),
      );
    });
  });
}

export const define = { templates: defineTemplates, render: defineRender };
