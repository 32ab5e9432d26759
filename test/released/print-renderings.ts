// Prints, as JSON, the example of each shipped template. It runs in a checkout of the latest release.
import "../features.ts";
import { listTemplates } from "../../src/template/find.ts";
import { exampleSettings, renderTemplate } from "../../src/template/render.ts";

const examples = (await listTemplates()).map((template) => {
  const settings = exampleSettings(template);
  return { template: template.name, settings, ...renderTemplate(template, settings) };
});

console.log(JSON.stringify(examples));
