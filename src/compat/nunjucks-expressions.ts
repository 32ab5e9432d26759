// Releases up to 0.8.0 left expressions to nunjucks, which computes like JavaScript. This serves only to recognize their units.

import nunjucks from "nunjucks";
import { dataProgramOf, filters } from "../template/filter.ts";
import { whitespaceOptions } from "../template/language/tokenizer.ts";
import { bounded, compileRestricted, standardFunctions, withTimeLimit } from "../template/sandbox.ts";
import { type Settings, withoutNulls } from "../template/template.ts";
import { FlotillaError } from "../util/error.ts";
import type { ReleasedFiles } from "./released-templates.ts";

/** Embeds the scripts of the release. @throws FlotillaError `template-render` */
export function renderAsReleased(
  text: string,
  values: Settings,
  source: string,
  release: ReleasedFiles,
): string {
  // Without loaders it cannot include files of the current directory.
  const environment = new nunjucks.Environment([], {
    autoescape: false,
    throwOnUndefined: true,
    ...whitespaceOptions,
  });

  const join = environment.getFilter("join");
  const all = {
    ...filters,
    dataProgram: dataProgramOf(release),
    // `--set name=` gave an empty list as "".
    join: (list: unknown, ...args: unknown[]) => join(list === "" ? [] : list, ...args),
  };

  for (const [name, filter] of Object.entries(all)) environment.addFilter(name, filter);
  for (const [name, value] of standardFunctions(environment)) environment.addGlobal(name, value);

  try {
    return bounded(
      withTimeLimit(() => compileRestricted(text, environment, source).render(withoutNulls(values))),
    );
  } catch (cause) {
    throw new FlotillaError("template-render", "an earlier release cannot render the template", {
      at: source,
      cause,
    });
  }
}
