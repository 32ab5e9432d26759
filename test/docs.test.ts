import "./member-features.ts";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { wholeProgram } from "../src/cli/command.ts";
import { referencePages } from "../src/manual/reference.ts";
import { stepsOf } from "./tools/docs/steps.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const read = (path: string) => readFileSync(join(root, path), "utf8");

const filesBelow = (directory: string, ending: string): string[] =>
  readdirSync(join(root, directory), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(ending))
    .map((file) => join(directory, file));

const pages = ["README.md", ...filesBelow("docs", ".md")];

test("every rule that the code cites stands on its page", () => {
  const lost = [...filesBelow("src", ".ts"), ...filesBelow("test", ".ts")].flatMap((file) =>
    [...read(file).matchAll(/\b(lease|raft)\.md,? (?:rules? )?(\d+)(?: and (\d+))?/g)].flatMap(
      ([cited, page, ...rules]) => {
        const text = read(`docs/internals/${page}.md`);
        const isThere = rules
          .filter(Boolean)
          .every((rule) => new RegExp(`^${rule}\\. \\*\\*`, "m").test(text));
        return isThere ? [] : [`${file}: ${cited}`];
      },
    ),
  );
  assert.equal(lost, []);
});

test("every source file that the docs name exists", () => {
  const named = pages.flatMap((page) => read(page).match(/(?<=`)[a-z]+\/[\w/.-]+\.(ts|sh)(?=`)/g) ?? []);
  assert.ok(named.length > 15);
  assert.equal(
    named.filter((file) => !existsSync(join(root, "src", file)) && !existsSync(join(root, file))),
    [],
  );
});

/** As forges make them of headings. */
const anchorsOf = (text: string): string[] =>
  [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, "")
      .replaceAll(" ", "-"),
  );

test("every link of the docs leads somewhere", () => {
  const lost = pages.flatMap((page) =>
    [...read(page).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].flatMap(
      ([link, path = "", anchor]) => {
        const target = path === "" ? page : join(dirname(page), path);
        const isThere =
          existsSync(join(root, target)) && (!anchor || anchorsOf(read(target)).includes(anchor));
        return isThere ? [] : [`${page}: ${link}`];
      },
    ),
  );
  assert.equal(lost, []);
});

test("every page that the code, the templates and the units name exists", () => {
  const files = ["src", "templates", "units", "test"]
    .flatMap((folder) => filesBelow(folder, ""))
    .filter((file) => /\.(ts|mjs|sh|njk|toml|yml|service|mount|md)$/.test(file));

  const named = files.flatMap((file) => read(file).match(/\bdocs\/[\w/-]+\.md/g) ?? []);
  assert.ok(named.length > 10);
  assert.equal(
    named.filter((page) => !pages.includes(page)),
    [],
  );
});

test("the table of contents lists every page", () => {
  const contents = read("docs/README.md");
  const isListed = (page: string) => page.endsWith("README.md") || contents.includes(`(${page.slice(5)})`);
  assert.equal(
    pages.filter((page) => !isListed(page)),
    [],
  );
});

test("the generated references are current", async () => {
  for (const [file, text] of Object.entries(await referencePages())) {
    assert.ok(read(`docs/reference/${file}`) === text, `${file} is stale: run npx just docs`);
  }
});

test("every flotillactl command in the docs exists, with its options", async () => {
  const program = await wholeProgram();
  const lines = pages
    .filter((page) => page !== "docs/changelog.md")
    .flatMap((page) => [
      ...stepsOf(page, read(page)).flatMap(({ text }) => text.replaceAll("\\\n", "").split(/[\n;]/)),
      ...(read(page).match(/(?<=`)flotillactl [^`]+/g) ?? []),
    ])
    .filter((line) => /^\s*flotillactl (?!ssh )[a-z]/.test(line));
  assert.ok(lines.length > 100);

  const isValid = (line: string) => {
    const [, verb, word] = line.trim().split(/\s+/);
    const command = program.commands.find((each) => each.name() === verb);
    const leaf =
      word && command?.commands.length ? command.commands.find((each) => each.name() === word) : command;

    const known = [...program.options, ...(leaf?.options ?? [])].map(({ long }) => long);
    return leaf && (line.match(/(?<= )--[a-z-]+/g) ?? []).every((flag) => known.includes(flag));
  };

  assert.equal(
    lines.filter((line) => !isValid(line)),
    [],
  );
});

test("a page's steps are its shell blocks, files and directives", () => {
  const markdown = `<!-- test: on m1 -->
<!-- test: until up -->
\`\`\`console
$ echo \\
  up
up
\`\`\`
<!-- test: power-on -->
\`\`\`ini
[Service]
\`\`\`
   \`\`\`toml
   # Append to a.toml
   \`\`\`
`;

  const [command, power, file, ...others] = stepsOf("a.md", markdown);
  assert.equal(command, { at: "a.md:3", action: "run", text: "echo \\\n  up", on: "m1", until: "up" });
  assert.equal(power, { at: "a.md:8", action: "power-on", text: "" });
  assert.match(file?.text ?? "", "cat >>'a.toml'");
  assert.equal(others, []);
  assert.throws(() => stepsOf("a.md", "<!-- test: skip -->"), /a.md:1: "skip" needs an argument/);
  assert.throws(() => stepsOf("a.md", "<!-- test: skipp it -->"), /unknown directive/);
});

test.run();
