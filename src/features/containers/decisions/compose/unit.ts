// Many keys of a Compose file contribute to the same unit. They all write to a `UnitWriter`, which collects the lines
// of each section and the attached files, and finally produces the text.

import { CURRENT_GENERATION } from "../../options/compose.ts";
import { quadletDirectory } from "../../options.ts";
import type { Text } from "./document.ts";
import type { Project } from "./load.ts";
import { environmentLine, isPlain, literal, quote } from "./quoting.ts";

/** A file that the conversion produces. */
export interface OutputFile {
  readonly name: string;
  readonly text: string;
  readonly isSecret: boolean;
}

export const header = "# Converted from a Compose file by flotillactl.";

const sections = [
  "Unit",
  "Container",
  "Network",
  "Volume",
  "Service",
  "Install",
  "X-Fleet",
  "X-Flotilla",
] as const;

type Section = (typeof sections)[number];

/** The name of the script that prepares a project's containers. */
export const scriptOf = (project: string): string => `${project}.prepare.sh`;

/** A call of a function of the project's script that prepares a mount. `copy` is a path in the dataset. */
export type MountStep =
  | [name: "directory" | "shared_directory" | "expect_contents" | "expect_shared", path: string]
  | [name: "kept_elsewhere" | "expect_imported", copy: string, path: string]
  | [name: "volume" | "empty_volume", copy: string, image: string, target: string, ...owner: string[]]
  | [name: "other_volumes", image: string, directory: string, ...mounted: string[]]
  | [
      name: "data_file" | "shared_file",
      copy: string,
      image: string,
      shipped: string,
      mode: string,
      ...user: string[],
    ]
  | [name: "merge", source: string, copy: string, record: string]
  | [name: "own_file" | "make_private", path: string, ...owner: string[]]
  | [name: "install_file", source: string, target: string, mode: string, ...owner: string[]]
  | [name: "unpack", archive: string, directory: string];

/** A unit or Quadlet file under construction, with the files that are attached to it. */
export class UnitWriter {
  /** The file's name without its type and without the `@` of a template. */
  readonly stem: string;
  /** The text of the unit, or of its template, in the cluster. */
  readonly deployed: string | undefined;
  readonly #project: string;
  readonly #valuesFile: string;
  readonly #lines = new Map<Section, Set<string>>();
  readonly #files: OutputFile[] = [];
  readonly #hidden: string[] = [];

  /** Quadlet appends `suffix` to the name of the service. */
  constructor(project: Project, stem: string, suffix: "" | "-network" | "-volume" = "") {
    this.#project = project.name;
    this.stem = stem;

    const { deployed, members } = project.files;
    this.deployed =
      members && (deployed?.get(`${stem}${suffix}.service`) ?? deployed?.get(`${stem}@.service`));

    // A network may have the name of a service.
    this.#valuesFile = suffix === "-network" ? "network-values" : "values";
  }

  /** Adds a line as it is, unless the value is undefined or the line exists. */
  add(section: Section, key: string, value: string | number | undefined): undefined {
    if (value === undefined) return;
    this.#lines.set(section, (this.#lines.get(section) ?? new Set<string>()).add(`${key}=${value}`));
  }

  /** Says which part of the project this is. */
  identify(...part: [] | [kind: "Service" | "Network" | "Volume", key: string]): void {
    const [kind, key] = part;
    this.add("Unit", "Description", `${kind ? `${kind} ${key} of ` : ""}Compose project ${this.#project}`);
    this.add("Unit", "X-ComposeProject", this.#project);
    if (kind === "Service") this.add("Unit", "X-ComposeService", key);
    this.add("Unit", "X-ComposeGeneration", CURRENT_GENERATION);
  }

  /** Sets an option of `podman run`, with Quadlet's key for it if there is one and it can hold the value. */
  option(key: string | undefined, flag: string, value: string | undefined): void {
    if (value !== undefined) this.expandedOption(key, flag, literal(value));
  }

  /** Like `option`, for a value in which systemd is to expand specifiers and variables. */
  expandedOption(key: string | undefined, flag: string, value: string): void {
    if (key !== undefined && isPlain(value)) this.add("Container", key, value);
    else this.add("Container", "PodmanArgs", quote(`--${flag}=${value}`));
  }

  /** Attaches a secret file, and returns its path. Without `text`, the unit only refers to it. */
  attach(suffix: string, text: string | undefined): string {
    const name = `${this.stem}.${suffix}`;
    if (text !== undefined) this.#files.push({ name, text, isSecret: true });
    this.add("X-Flotilla", "Secret", name);
    return `${quadletDirectory}/${name}`;
  }

  /** Whether the cluster has this secret of the unit. It then stays as it is if the checkout lacks its source. */
  hasSecret(suffix: string, key = "Secret"): boolean {
    return this.deployed?.includes(`\n${key}=${this.stem}.${suffix}\n`) === true;
  }

  /** Runs a function of the project's script. Specifiers in `words` are expanded. */
  run(key: string, ...words: string[]): void {
    const script = scriptOf(this.#project);
    this.add("Service", key, ["/bin/sh", `${quadletDirectory}/${script}`, ...words].map(quote).join(" "));
    this.add("X-Flotilla", "File", script);
  }

  prepare(...step: MountStep): void {
    this.run("ExecStartPre", ...step);
  }

  /** A reference to a value that stays out of the unit's text, which every user of a machine can read. */
  hide(value: string): string {
    return `\${COMPOSE_VALUE_${this.#hidden.push(value)}}`;
  }

  /** The text of a scalar, or a reference to it if it contains a variable, which may be a password. */
  protect({ text, written }: Text): string {
    return text === written.replaceAll("$$", () => "$") ? literal(text) : this.hide(text);
  }

  /** The file of the unit, followed by its attached files. */
  finish(name: string): OutputFile[] {
    if (this.#hidden.length > 0) {
      const text = this.#hidden.map((value, index) => environmentLine(`COMPOSE_VALUE_${index + 1}`, value));
      this.add("Service", "EnvironmentFile", this.attach(this.#valuesFile, text.join("")));
    }

    const parts = sections.flatMap((section) => {
      const lines = this.#lines.get(section);
      return lines ? `[${section}]\n${[...lines].join("\n")}\n` : [];
    });
    return [{ name, text: `${header}\n${parts.join("\n")}`, isSecret: false }, ...this.#files];
  }
}
