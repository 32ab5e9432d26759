import { createHash } from "node:crypto";

// Unit files as fleetctl understands them, read anew here: what it sends must not depend on our own reader.

export interface Option {
  readonly section: string;
  readonly name: string;
  readonly value: string;
}

/** The options in their order. A value that goes on behind a backslash keeps it, and the line break. */
export function readUnitFile(text: string): Option[] {
  const options: Option[] = [];
  let section = "";
  const lines = text.split("\n");

  for (let at = 0; at < lines.length; at++) {
    const line = lines[at]?.trim() ?? "";
    if (line === "" || /^[#;]/.test(line)) continue;

    if (line.startsWith("[")) {
      if (!line.endsWith("]")) throw new Error("unable to find end of section");
      section = line.slice(1, -1);
      continue;
    }

    const [, name, rest] = /^([^=]*)=(.*)$/.exec(line) ?? [];
    if (name === undefined || rest === undefined) {
      throw new Error("unexpected newline encountered while parsing option name");
    }

    let value = rest.trim();
    while (value.endsWith("\\") && at + 1 < lines.length) value += `\n${lines[++at]}`;
    options.push({ section, name: name.trim(), value: value.trim() });
  }

  return options;
}

/** The file as `fleetctl cat` prints it. */
export function writeUnitFile(options: readonly Option[]): string {
  const sections = [...new Set(options.map(({ section }) => section))];

  const inside = (section: string) =>
    options.flatMap((option) => (option.section === section ? `${option.name}=${option.value}\n` : []));

  return sections.map((section) => `[${section}]\n${inside(section).join("")}`).join("\n");
}

export const hashOf = (options: readonly Option[]): string =>
  createHash("sha1").update(writeUnitFile(options)).digest("hex");

export const isGlobal = (options: readonly Option[]): boolean =>
  options.some(
    ({ section, name, value }) =>
      section === "X-Fleet" && name === "Global" && /^(true|yes|1|on|t)$/i.test(value),
  );
