// Prints, as JSON, examples of each shipped template. It runs in a checkout of the latest release.
import "../features.ts";
import { listTemplates } from "../../src/template/find.ts";
import { exampleSettings, renderTemplate } from "../../src/template/render.ts";

/** Settings with which a template renders other lines than its example. */
const variants: Record<string, object[]> = {
  "caddy.service": [{ address: "192.0.2.50/24", certificate: "", storage: "" }],
  "postgresql.service": [{ password: "db.password" }],
  "redis.service": [{ bind: ["127.0.0.1"] }, { arguments: ["--requirepass", "x"] }],
};

const examples = (await listTemplates()).flatMap((template) =>
  [{}, ...(variants[template.name] ?? [])].map((variant) => {
    const settings = { ...exampleSettings(template), ...variant };
    return { template: template.name, settings, ...renderTemplate(template, settings) };
  }),
);

console.log(JSON.stringify(examples));
