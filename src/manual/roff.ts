// Small functions that write roff, the language of manual pages, with the escaping that it needs.

/** A manual page in the language of man(7). */
export interface Page {
  readonly name: string;
  readonly section: 1 | 5 | 8;
  /** The text after the dash in the first line, which apropos(1) shows. */
  readonly summary: string;
  readonly body: readonly string[];
}

/** Escapes a line of text, because dots, apostrophes, backslashes and dashes have a meaning in roff. */
export const text = (plain: string): string =>
  plain
    .replace(/\s+/g, " ")
    .trim()
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^(?=[.'])/, "\\&");

export const bold = (plain: string): string => `\\fB${text(plain)}\\fR`;
export const heading = (plain: string): string => `.SH ${plain.toUpperCase()}`;
export const subheading = (plain: string): string => `.SS "${text(plain).replaceAll('"', "\\(dq")}"`;
export const paragraph = (plain: string): string[] => [".PP", text(plain)];

/** A term, with its meaning indented below. */
export const entry = (term: string, meaning: string): string[] => [".TP", bold(term), text(meaning)];

/** Lines that roff does not reflow. */
export const literal = (lines: readonly string[]): string[] => [
  ".PP\n.RS 4\n.nf",
  ...lines.map((line) => `\\&${line.replaceAll("\\", "\\e").replaceAll("-", "\\-")}`),
  ".fi\n.RE",
];

export function render({ name, section, summary, body }: Page, version: string): string {
  const title = `.TH ${name.toUpperCase()} ${section} "" "Flotilla ${version}" "Flotilla"`;
  return `${[title, heading("name"), `${text(name)} \\- ${text(summary)}`, ...body].join("\n")}\n`;
}
