import "../features.ts";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readTree } from "../../src/features/apply/commands/directory.ts";
import { renderArgument } from "../../src/template/settings.ts";
import { describeError } from "../../src/util/error.ts";
import { hasMoreValues } from "../../src/util/yaml.ts";

const directory = mkdtempSync(join(tmpdir(), "limits-"));
test.after(() => rmSync(directory, { recursive: true }));

function write(name: string, text: string): string {
  writeFileSync(join(directory, name), text);
  return join(directory, name);
}

/** The rendered unit, or the error. */
const render = (extension: string, body: string, values: string[] = []): Promise<string> =>
  renderArgument(write(`a.service.${extension}`, `[Service]\nExecStart=/bin/a ${body}\n`), [], values).then(
    ({ text }) => text,
    describeError,
  );

const withValues = (name: string, text: string) => render("j2", "{{ a | length }}", [write(name, text)]);
const nested = (levels: number) => `${"[".repeat(levels)}1${"]".repeat(levels)}`;

test("a thousand merges of one anchor are ordinary", async () => {
  const users = Array.from({ length: 1_000 }, (_, n) => `  - {<<: *base, name: u${n}}\n`);
  const file = write("v.yaml", `base: &base {shell: sh}\na:\n${users.join("")}`);
  assert.match(await render("j2", "{{ a[999].name }} {{ a[999].shell }}", [file]), "/bin/a u999 sh\n");
});

test("aliases are limited by their number, and by what they expand to", async () => {
  const chain = (length: number, next: (alias: string) => string, first = "x") =>
    `l0: &l0 ${first}\n${Array.from({ length }, (_, n) => `l${n + 1}: &l${n + 1} ${next(`*l${n}`)}\n`).join("")}`;

  const double = (alias: string) => `[${alias}, ${alias}]`;
  for (const [text, message] of [
    [chain(40, double), /exceeds 500000 values or 64 MiB/],
    [chain(14, double, "x".repeat(10_000)), /exceeds 500000 values or 64 MiB/],
    [chain(200, (alias) => `[${alias}]`), /nested more than 100 levels/],
    [`b: &b x\na: [${"*b,".repeat(10_001)}]`, /line 2: the file has more than 10000 aliases/],
    ["a: &a [*a]", /a value contains itself/],
  ] as const) {
    assert.match(await withValues("v.yaml", text), message);
  }
});

test("values are counted before a file is parsed, and none twice", () => {
  for (const item of ["- a\n", "-\n", '- "a"\n', "- &a !!str a # b, c\n", "- |\n  a, b\n"]) {
    assert.equal(
      [9, 11].map((limit) => hasMoreValues(item.repeat(10), limit)),
      [true, false],
      item,
    );
  }
});

test("values may be nested 100 levels deep in each format", async () => {
  const formats = {
    "v.json": (levels: number) => `{"a": ${nested(levels - 1)}}`,
    "v.yaml": (levels: number) => `a: ${nested(levels - 1)}`,
    "v.toml": (levels: number) => `a = ${nested(levels - 1)}`,
    "dots.toml": (levels: number) => `a${".a".repeat(levels - 1)} = 1`,
  };

  for (const [name, textOf] of Object.entries(formats)) {
    assert.match(await withValues(name, textOf(100)), "/bin/a 1\n");
    for (const levels of [101, 10_000]) {
      assert.match(
        await withValues(name, textOf(levels)),
        /cannot read values from .*nested more than 100 levels/,
      );
    }
  }
});

test("a template has limits of nesting and of tokens", async () => {
  const conditions = (count: number) => `${"{% if true %}".repeat(count)}x${"{% endif %}".repeat(count)} y`;
  for (const extension of ["j2", "njk"]) {
    assert.match(await render(extension, conditions(290)), "/bin/a x y\n");
    for (const body of [conditions(1_000), `{{ ${nested(10_000)} }}`, `{{ 1${" + 1".repeat(1_000)} }}`]) {
      assert.match(await render(extension, body), /nested more than 300 levels/);
    }
  }

  assert.match(await render("njk", "{# #}\n".repeat(600_000)), /exceeds the limit of 100000 tokens/);
});

test("directories may be nested 100 levels deep", async () => {
  const root = join(directory, "tree");
  mkdirSync(join(root, "d/".repeat(101)), { recursive: true });
  assert.match(await readTree(root).catch(describeError), /directories are nested more than 100 levels/);
});

test.run();
