// Compares generated expressions and templates with Jinja2 itself. FLOTILLA_SEED selects other ones.
import "../features.ts";
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import nunjucks from "nunjucks";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { renderText } from "../../src/template/render.ts";
import { parseTemplate } from "../../src/template/template.ts";
import { missing, skipFileIf } from "../needs.ts";
import { generate, values } from "./grammar.ts";

skipFileIf(missing("/usr/lib/python3/dist-packages/jinja2"));

function render(text, suffix) {
  try {
    return { text: renderText(text, values, parseTemplate(`a.${suffix}`, text), () => {}) };
  } catch (error) {
    assert.ok(/:\d+$/.test(error.at) && error.hint, `${text}: "${error.message}" has no line or no hint`);
    return { error: error.message };
  }
}

const plain = new nunjucks.Environment([], { autoescape: false });

function plainText(template) {
  try {
    return plain.renderString(template.replace("namespace(n=0)", "{n: 0}"), structuredClone(values));
  } catch (error) {
    return String(error);
  }
}

/** Allows the documented differences of a .njk file: white space, and the spelling of booleans and floats. */
function isAlike({ text, expected }) {
  const normal = (one) => one.replace(/true|false/gi, (word) => word.toLowerCase()).replace(/\s/g, "");
  const pattern = normal(expected).replace(/\.0|-(?=0\.0)|\W/g, (part, index, all) =>
    part === ".0" || all.startsWith("-0.0", index) ? `(\\${part})?` : `\\${part}`,
  );
  return new RegExp(`^${pattern}$`).test(normal(text));
}

for (const [name, templates] of Object.entries({
  expressions: await generate("{{ <any> }}", 2, 1500),
  conditions: await generate("{{ 1 if (<any>) else 0 }}", 2, 500),
  templates: await generate("{% set total = namespace(n=0) %}<statement>{{ n }}{{ s }}{{ total.n }}", 3, 400),
})) {
  const script = fileURLToPath(new URL("jinja-reference.py", import.meta.url));
  const expected = JSON.parse(
    execFileSync("/usr/bin/python3", [script], {
      input: JSON.stringify([values, templates]),
      maxBuffer: 2 ** 26,
    }),
  );

  const outcomes = (suffix) =>
    templates.map((template, index) => ({
      template,
      expected: expected[index],
      ...render(template, suffix),
    }));

  const show = (cases) => cases.map((one) => JSON.stringify(one)).join("\n");

  test(`${name} in a .j2 file give the text of Jinja2, and few are refused`, () => {
    const valid = outcomes("j2").filter((one) => one.expected !== null);
    assert.ok(valid.length > templates.length / 2);
    assert.is(show(valid.filter((one) => !one.error && one.text !== one.expected)), "");

    const refused = valid.filter((one) => one.error);
    assert.ok(refused.length < valid.length / 30, show(refused));
  });

  test(`${name} in a .njk file give the text on which Jinja2 and nunjucks agree, or a refusal`, () => {
    const rendered = outcomes("njk").filter((one) => !one.error);
    assert.is(show(rendered.filter((one) => /NaN|undefined|\[object|Infinity/i.test(one.text))), "");

    const agreed = rendered.filter(
      ({ template, expected }) => expected !== null && isAlike({ text: plainText(template), expected }),
    );
    assert.ok(agreed.length > templates.length / 10);

    // They agree by chance on the truth of split(",", 0): JavaScript gives an empty list, and takes that for true.
    // Likewise, nunjucks cannot format with %, and its NaN is as false as the 0 that Jinja2's int makes of "4-003".
    const byChance = /split\(",", 0\)|" % \(.*\| int/;
    assert.is(show(agreed.filter((one) => !isAlike(one) && !byChance.test(one.template))), "");
  });
}

test.run();
