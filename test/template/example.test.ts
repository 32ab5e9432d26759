import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listTemplates } from "../../src/template/find.ts";
import { exampleSettings, exampleUnit, needsCluster, renderTemplate } from "../../src/template/render.ts";
import { checkStandalone, exampleCommands } from "../../src/template/standalone.ts";
import { parseTemplate } from "../../src/template/template.ts";

test("every template that ships says what it needs given, and renders with its example", async () => {
  for (const template of await listTemplates()) {
    for (const [name, { default: value, example, meaning }] of Object.entries(template.parameters)) {
      const at = `templates/${template.name}.njk, [parameters.${name}]`;
      assert.ok(value !== undefined || example !== undefined, `${at}: without a default it needs example =`);
      assert.ok(meaning.length >= 5, `${at}: what does it mean?`);
    }

    const { text } = renderTemplate(template, exampleSettings(template));
    for (const file of template.files) assert.match(text, `File=${file}`);

    if (!needsCluster(template)) {
      assert.not.match(text, "%t/flotilla-files", `${template.name}: its example works by hand`);
      assert.not.throws(
        () => checkStandalone(renderTemplate(template, exampleSettings(template)), template),
        template.name,
      );
    }
  }
});

test("as it is typed", () => {
  const text =
    '{#---\nsummary = "s"\nunit = "{{ name }}@.service"\n[parameters.name]\ntype = "string"\nexample = "web"\nmeaning = "its name"\n' +
    '[parameters.command]\ntype = "string[]"\nexample = ["/bin/a", "it\'s"]\nmeaning = "program"\n---#}\n[Service]\nExecStart={{ command | quoteExec }}\n';

  const template = parseTemplate("x/web@.service.njk", text);
  assert.is(exampleUnit(template), "web@1.service");
  assert.equal(exampleCommands(template), [
    "flotillactl render web@.service --set name=web --set command=/bin/a --set 'command=it'\\''s' --standalone --verify -o /etc/systemd/system",
    "systemctl daemon-reload && systemctl enable --now web@1.service",
  ]);
});

test.run();
