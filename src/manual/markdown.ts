import type { Page } from "./roff.ts";

const escapes: Readonly<Record<string, string>> = { "-": "-", e: "\\", "(dq": '"' };
const unescaped = (roff: string): string =>
  roff.replace(/\\(f[BR]|&|-|e|\(dq)/g, (_, code: string) => escapes[code] ?? "");

/** Escapes the characters that Markdown would interpret. */
export const prose = (plain: string): string =>
  plain.replace(/`[^`]*`|[\\*<]|(?<!\w)_/g, (found) => (found.startsWith("`") ? found : `\\${found}`));

/** Converts one macro with the lines that follow it. */
function convert(block: string): string {
  const [macro = "", ...lines] = unescaped(block).split("\n");
  if (macro === ".TP") return `- \`${lines[0]}\`: ${prose(lines.slice(1).join(" "))}`;
  if (lines[0] === ".RS 4") return `\n\`\`\`text\n${lines.slice(2, -2).join("\n")}\n\`\`\`\n`;
  const paragraph = `\n${prose(lines.join(" "))}\n`;
  if (macro === ".PP") return paragraph;
  const title = macro.slice(4).replace(/^"|"$/g, "");
  if (macro.startsWith(".SH"))
    return `\n## ${title.toLowerCase().replace(/(?<=^\[?|x-)[a-z]/g, (letter) => letter.toUpperCase())}\n${paragraph}`;
  // The heading of a command is only its name, so that its anchor is stable.
  return `\n### ${title.replace(/ [[<].*/, "")}\n\n\`${title}\`\n${paragraph}`;
}

/** The body of a manual page as Markdown. It understands only the macros that roff.ts writes. */
export const toMarkdown = ({ body }: Page): string =>
  body
    .join("\n")
    .split(/\n(?=\.(?:SH|SS|TP|PP)\b)/)
    .filter((block) => !block.startsWith(".SH SEE ALSO"))
    .map(convert)
    .join("\n")
    .replace(/\n{3,}/g, "\n\n")
    .trim();
