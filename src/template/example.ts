import { hasPrimaryHook } from "../features/replica-sets/options.ts";
import type { Settings } from "./parameter.ts";
import { renderTemplate } from "./render.ts";
import type { Template } from "./template.ts";

/** The settings of a template's documented example. The others have their defaults. */
export const exampleSettings = ({ parameters }: Template): Settings =>
  Object.fromEntries(
    Object.entries(parameters).flatMap(([name, { example }]) =>
      example === undefined ? [] : [[name, example]],
    ),
  );

/** Whether the template's unit uses files that only a cluster provides. */
export const needsCluster = ({ files, text }: Template): boolean =>
  files.length > 0 || hasPrimaryHook(text) || /^(Upstream|Proxy)=/m.test(text);

/** The example as a person types it, for plain systemd. @throws FlotillaError what `renderTemplate` does */
export function exampleCommands(template: Template): readonly string[] {
  const settings = exampleSettings(template);
  const sets = Object.entries(settings).flatMap(([name, value]) =>
    [value].flat().map((one) => `--set ${shellWord(`${name}=${String(one)}`)}`),
  );
  return [
    ["flotillactl render", template.name, ...sets, "--verify -o /etc/systemd/system"].join(" "),
    `systemctl daemon-reload && systemctl start ${shellWord(exampleUnit(template))}`,
  ];
}

/** The unit that the example starts: instance 1 of a template unit. @throws FlotillaError what `renderTemplate` does */
export const exampleUnit = (template: Template): string =>
  renderTemplate(template, exampleSettings(template)).name.replace("@.", "@1.");

const shellWord = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
