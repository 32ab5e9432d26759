import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderTemplate } from "../../src/template/render.ts";
import { parseTemplate, type Settings } from "../../src/template/template.ts";
import { FlotillaError } from "../../src/util/error.ts";

const head =
  '{#---\nsummary = "s"\n[parameters.tags]\ntype = "string[]"\ndefault = ["a<b", "c"]\nmeaning = "m"\n---#}\n';

const render = (body: string) => renderTemplate(parseTemplate("d/x.service.njk", head + body), {}).text;

function refusal(body: string): string {
  try {
    return render(body);
  } catch (error) {
    if (error instanceof FlotillaError) return `${error.code} at ${error.at}: ${error.message}`;
    throw error;
  }
}

test("loops and conditions leave no empty lines behind, nothing is HTML", () => {
  const body =
    "[Unit]\n{% for tag in tags %}\nA={{ tag }}{{ loop.index }}\n{% endfor %}\n{% if tags.length > 9 %}\nB=1\n{% endif %}\n{% set n = 3 %}\nC={{ n }}\n";
  assert.is(render(body), "[Unit]\nA=a<b1\nA=c2\nC=3\n");
});

test("an undefined variable is an error wherever it stands", () => {
  const undefinedAt = (line: number) =>
    `template-variable-undefined at d/x.service.njk:${line}: typo is not a parameter of the template`;

  assert.is(refusal("[Unit]\nA={{ typo }}\n"), undefinedAt(9));
  assert.is(refusal("[Unit]\n\n{% if typo %}\n{% endif %}\n"), undefinedAt(10));
  assert.is(refusal('[Unit]\n{% for x in typo %}\n{% endfor %}A={{ "a" }}\n'), undefinedAt(9));
  assert.is(refusal("[Unit]\nA={{ typo | default(1) }}\n"), undefinedAt(9));
  assert.match(
    refusal("[Unit]\nA={{ tags.typo }}\n"),
    /^template-render at d\/x.service.njk:9: tags.typo does not exist/,
  );
});

test("what nunjucks or a filter refuses", () => {
  assert.match(
    refusal("[Unit]\n{% end %}\n"),
    /^template-render at d\/x.service.njk:9: unknown block tag: end/,
  );
  assert.match(refusal("[Unit]\nA={{ tags | nix }}\n"), /^template-render at .*filter not found: nix/);
  assert.match(refusal("[Unit]\nA={{ tags | mountUnit }}\n"), /^template-filter|^template-render/);
  assert.match(refusal('{% include "x" %}'), /^template-render/);
});

test("a template reads its parameters, and nothing else", () => {
  const run = "'globalThis.wasRun = 1'";
  for (const way of [
    `"".constructor.constructor(${run})()`,
    `tags["con" + "structor"]["constructor"](${run})()`,
    `tags.join.constructor(${run})()`,
    `tags.__proto__.join`,
    `("a" | replace("a", "b")).constructor.constructor(${run})()`,
    `r/x/.constructor.constructor(${run})()`,
    `loop.constructor(${run})()`,
  ]) {
    assert.match(refusal(`{% for one in tags %}{{ ${way} }}{% endfor %}`), /^template-render/, way);
  }

  const byMacro = `{% macro m() %}x{% endmacro %}{{ m.constructor(${run})() }}`;
  assert.match(refusal(byMacro), /^template-render/);
  assert.is(globalThis["wasRun"], undefined);
  assert.match(refusal('{% include "package.json" %}'), /template not found/);
  assert.is(
    render('[Unit]\nA={{ "b=c".split("=")[1].toUpperCase() }}{{ tags.slice(1).length }}\n'),
    "[Unit]\nA=C1\n",
  );
});

test("what comes out must be a unit", () => {
  assert.is(
    refusal("[X-Flotilla]\nExclusiv=yes\n"),
    "flotilla-option-unknown at x.service (from d/x.service.njk):2: unknown option Exclusiv= in [X-Flotilla]",
  );
});

test("the name of the unit may depend on the parameters", () => {
  const template = parseTemplate(
    "m.mount.njk",
    '{#---\nsummary = "s"\nunit = "{{ where | mountUnit }}"\n[parameters.where]\ntype = "path"\nmeaning = "m"\n---#}\n[Mount]\nWhat=x\nWhere={{ where }}\n',
  );
  assert.equal(renderTemplate(template, { where: "/mnt/a-b" }), {
    name: "mnt-a\\x2db.mount",
    text: "[Mount]\nWhat=x\nWhere=/mnt/a-b\n",
  });
});

test("the standard methods of strings, numbers, lists and patterns work", () => {
  for (const [expression, result] of [
    ['(7).toString().padStart(3, "0")', "007"],
    ["(1.25).toFixed(0)", "1"],
    ['"ab".repeat(2).charAt(2)', "a"],
    ['"v12".match(r/[0-9]+/)[0]', "12"],
    ['r/^a/.test("ab")', "true"],
    ['tags.push("d") ~ tags.reverse().at(0)', "3d"],
    ["m().toUpperCase()", "X"],
  ]) {
    assert.is(
      render(`{% macro m() %}x{% endmacro %}[Unit]\nA={{ ${expression} }}\n`),
      `[Unit]\nA=${result}\n`,
    );
  }
});

test("a runaway template is refused with its file and the limit", () => {
  const loop = (count, body) => `{% for i in "x" | center(${count}) | list %}${body}{% endfor %}`;
  for (const [body, limit] of [
    [loop(10000, loop(10000, loop(10000, ""))), "100000 loop iterations"],
    [loop(10000, "x".repeat(100)), "256 KiB"],
    [loop(10000, '{{ "x".repeat(200000) | upper }}'), "256 KiB"],
    [`{% set s = "x" %}${loop(40, "{% set s = s ~ s %}")}`, "256 KiB"],
    [`{% set o = "x".repeat(99999) %}${loop(40, "{% set o = { a: o, b: o } %}")}{{ o | dump }}`, "256 KiB"],
    ['{{ "x" | center(1000000000) }}', "256 KiB"],
    ['{{ "x".padEnd(1000000000) }}', "256 KiB"],
    ['{{ "x".repeat(99999).split("").join("y".repeat(99999)) }}', "256 KiB"],
    ['{{ r/^(a+)+b/.test("a".repeat(99)) }}', "3 s of CPU time"],
  ]) {
    assert.match(refusal(body), new RegExp(`at d/x.service.njk.*exceeds the limit of ${limit}`), body);
  }
});

const renderPlain = (body: string, settings: Settings) =>
  renderTemplate(parseTemplate("d/x.service.njk", `[Unit]\n${body}\n`), settings).text.slice(7, -1);

test("without front matter, the variables are the parameters, typed by their use", () => {
  assert.is(renderTemplate(parseTemplate("d/x.service.njk", "[Unit]\n"), {}).name, "x.service");
  assert.is(renderPlain("A={{ port }}", { port: "80" }), "A=80");
  assert.is(renderPlain("A={{ port + 1 }}", { port: 80 }), "A=81");
  assert.is(renderPlain("A={{ port | default(80) }}", {}), "A=80");
  assert.is(renderPlain("A={{ port | default(80) }}", { port: "81" }), "A=81");
  assert.is(renderPlain("A={{ 1 if port is defined else 0 }}", {}), "A=0");
  assert.is(renderPlain("A={% if debug %}1{% endif %}.", { debug: "no" }), "A=.");
  assert.is(renderPlain("A={% if user %}{{ user }}{% endif %}.", { user: "web" }), "A=web.");

  const loop = "A={% for host in hosts %}<{{ host }}>{% endfor %}.";
  assert.is(renderPlain(loop, { hosts: "ab" }), "A=<ab>.");
  assert.is(renderPlain(loop, { hosts: [1, 2] }), "A=<1><2>.");
});

test("without front matter, mistakes are refused all the same", () => {
  assert.throws(() => renderPlain("A={{ port }}", {}), /port has no value/);
  assert.throws(() => renderPlain("A={% if debug %}1{% endif %}", {}), /debug has no value/);
  assert.throws(
    () => renderPlain("prot={{ port | default(80) }}{# {{ prot }} #}", { prot: "1" }),
    /unknown parameter: prot/,
  );
  assert.throws(() => renderPlain("A={{ port }}", { port: "1\nB=2" }), /contains a line break/);
  assert.throws(() => renderPlain("A={{ port }}", { port: "1\\" }), /backslash/);
});

test.run();
