// fleet's API represents a unit as a list of options, whereas Flotilla stores the text of its file. This file converts
// in both directions.

import { parseUnitFile, type UnitFile } from "../../../core/unit/file.ts";
import { FlotillaError } from "../../../util/error.ts";

/** One `Name=Value` of a unit file, in the form of fleet's API. */
export interface UnitOption {
  readonly name: string;
  readonly section: string;
  readonly value: string;
}

/** The options of a unit file, in its order. Comments and empty sections are left out. */
export function optionsOf(file: UnitFile): UnitOption[] {
  return file.entries.flatMap((entry) =>
    entry.kind === "assignment" ? { name: entry.key, section: entry.section, value: entry.raw } : [],
  );
}

/**
 * Writes a unit file with these options, grouped by section as in fleet. Throws "unit-option-invalid" for an option that would be
 * read differently from the file: a value with a line break could otherwise add other options.
 */
export function renderOptions(options: readonly UnitOption[]): string {
  const sections = new Map<string, UnitOption[]>();
  for (const option of options.map(trimmed)) {
    sections.set(option.section, [...(sections.get(option.section) ?? []), option]);
  }

  const text = [...sections].map(([section, own]) => `[${section}]\n${own.map(line).join("")}`).join("\n");
  const wanted = [...sections.values()].flat();
  const read = readBack(text);
  const at = wanted.findIndex((option, i) => !isSame(option, read[i]));
  const misread = wanted[at] ?? read[wanted.length];
  if (misread) {
    throw new FlotillaError(
      "unit-option-invalid",
      `option ${misread.name} in section ${misread.section} cannot be represented in a unit file`,
      {
        hint: "a line break must follow a backslash, a section must not contain ], and a name must not contain =",
      },
    );
  }

  return text;
}

/**
 * A value that ends in a backslash would continue with the next option. White space after it prevents that, and readers of the
 * file remove it.
 */
const line = ({ name, value }: UnitOption): string => {
  const lines = value.split("\n");
  const isComment = (text: string) => /^[ \t]*[#;]/.test(text);
  const last = lines.findLastIndex((text, at) => at === 0 || !isComment(text));
  const isOpen = (/(?<!\\)\\+$/.exec(lines[last] ?? "")?.[0].length ?? 0) % 2 === 1;
  const end = !isOpen ? "" : last === lines.length - 1 ? " " : "\n";

  return `${name}=${value}${end}\n`;
};

function readBack(text: string): UnitOption[] {
  try {
    return optionsOf(parseUnitFile(text, "options"));
  } catch (cause) {
    throw new FlotillaError("unit-option-invalid", "the options do not form a valid unit file", { cause });
  }
}

/** The option as a unit file can keep it: without white space at the ends of the value. */
const trimmed = ({ name, section, value }: UnitOption): UnitOption => ({
  name,
  section,
  value: value.replace(/\r\n?/g, "\n").replace(/^[ \t\n]+|(?<![ \t\n])[ \t\n]+$/g, ""),
});

const isSame = (one: UnitOption, other: UnitOption | undefined): boolean =>
  one.name === other?.name && one.section === other.section && one.value === other.value;
