import "../features.ts";
import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitFile } from "../../src/core/unit/file.ts";
import { splitWords } from "../../src/core/unit/values.ts";
import { findTemplate, listTemplates } from "../../src/template/find.ts";
import { exampleSettings, renderTemplate } from "../../src/template/render.ts";
import { FlotillaError } from "../../src/util/error.ts";

// Each text parameter of each shipped template is rendered with a plain marker and with special characters. The template must
// refuse the special characters, or systemd and the shell must read the same unit with them in place of the marker.

const MARKER = "qzq";
const specials = [" x", '"', "'", "\\", "\\x", "%n", "$X", ";", "`", "\n"];

/** Options whose value systemd does not split into words. */
const isUnsplit = (key) =>
  /^(Data$|DataBackup|Description|What|Where|Type|Options|EnvironmentFile|WorkingDirectory|Assert|Condition)/.test(
    key,
  );

/** Parameters that are written in the syntax of their option. They must only stay within that option. */
const inOptionSyntax = [
  "address",
  "calendar",
  "clients",
  "directives",
  "files",
  "max_age",
  "metadata",
  "verify_every",
];

/** Parameters that are documented as shell commands. */
const hooks = ["before", "after", "verify"];

const optionsOf = (template, settings) => {
  try {
    const { text } = renderTemplate(template, settings);
    return parseUnitFile(text, "unit").entries.filter(({ kind }) => kind === "assignment");
  } catch (error) {
    if (error instanceof FlotillaError) return undefined;
    throw error;
  }
};

/** The words that systemd reads. A specifier or variable that it would expand is marked. */
function wordsOf({ key, value }) {
  const expanded = value.replace(
    key.startsWith("Exec") ? /%%?|\$\$?/g : /%%?/g,
    (found) => found[1] ?? "<expanded>",
  );
  if (isUnsplit(key)) return [expanded];
  if (!/^(Requires|Wants|After|Before)$/.test(key)) return splitWords(expanded, "drop");

  return splitWords(expanded, "keep")?.map((word) =>
    word.endsWith(".mount") ? word.replace(/\\x(..)/g, (_, hex) => Buffer.from(hex, "hex").toString()) : word,
  );
}

const isShell = (words, at) =>
  /^(GIT_SSH_COMMAND|BACKUP_RESTIC)=/.test(words[at]) ||
  (/sh$/.test(words[at - 2]) && /^-\w*c$/.test(words[at - 1]));

function expectText(name, plain, special, text) {
  const label = `${name}=${JSON.stringify(text)}`;
  assert.equal(
    special.map(({ key }) => key),
    plain.map(({ key }) => key),
    `${label} changes the options`,
  );

  // In a unit name, a backslash begins an escape sequence of systemd.
  if (inOptionSyntax.includes(name) || (name === "name" && /^[\w\\]+$/.test(text))) return;

  for (const [index, option] of plain.entries()) {
    const expected = wordsOf(option)?.map((word, at, words) => {
      if (!word.includes(MARKER) || !isShell(words, at) || hooks.includes(name)) {
        return word.replaceAll(MARKER, () => text);
      }

      // The options of restic are in double quotes, and may name variables.
      assert.is(name, "options", `${label} reaches a shell in ${option.key}=`);
      return word.replaceAll(MARKER, () => text.replace(/[\\"`]/g, "\\$&"));
    });
    assert.equal(wordsOf(special[index]), expected, `${label} does not stay text in ${option.key}=`);
  }
}

for (const template of await listTemplates()) {
  const parameters = Object.entries(template.parameters);
  const example = exampleSettings(template);
  const flipped = parameters
    .filter(([, { type }]) => type === "boolean")
    .map(([name, parameter]) => [name, !(parameter.example ?? parameter.default)]);

  const variants = [example, ...(flipped.length > 0 ? [{ ...example, ...Object.fromEntries(flipped) }] : [])];
  for (const [name, { type }] of parameters.filter(([, { type }]) => !/^(integer|boolean)/.test(type))) {
    test(`${name} of ${template.name} stays text`, async () => {
      const shapes = [
        (text) => `a=${text}`,
        (text) => text,
        (text) => `/${text}`,
        (text) => `${text}.service`,
      ];

      const cases = variants.flatMap((settings) =>
        shapes
          .flatMap((shape) => {
            const render = (text) =>
              optionsOf(template, {
                ...settings,
                [name]: /\]$|command/.test(type) ? [shape(text)] : shape(text),
              });

            const plain = render(MARKER);
            return plain ? [{ plain, render }] : [];
          })
          .slice(0, type === "file-or-path" ? 2 : 1),
      );

      // A parameter with a fixed syntax, such as a time span, refuses even the marker.
      if (cases.length === 0) return assert.ok(optionsOf(template, example));

      const staysText = ({ plain, render }, pieces) => {
        const text = MARKER + pieces.join("");
        const special = render(text);
        if (special) expectText(name, plain, special, text);
      };

      const examples = cases.flatMap((one) => specials.map((piece) => [one, [piece]]));
      const pieces = fc.array(fc.constantFrom(...specials), { minLength: 2, maxLength: 4 });
      await fc.assert(fc.property(fc.constantFrom(...cases), pieces, staysText), {
        seed: 1,
        examples,
        numRuns: examples.length + 5,
        endOnFailure: true,
        includeErrorInReport: true,
      });
    });
  }
}

test("the description of apply.service has no credentials", async () => {
  const { text } = renderTemplate(await findTemplate("apply.service"), {
    repository: "https://me:token@example.org/u.git",
  });
  assert.match(text, "Description=Deploy units from https://example.org/u.git\n");
});

test.run();
