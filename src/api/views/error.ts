import type { View } from "../../core/schedule/view.ts";
import { errorInTermsOf, unitAt } from "../../features/containers/decisions/compose/hints.ts";
import { FlotillaError } from "../../util/error.ts";

/** Words the error of a request for the unit that the error names, or else the request's path or body. */
export function viewError({ catalog }: View, error: unknown, path: object, body: unknown): unknown {
  if (!(error instanceof FlotillaError)) return error;

  const { name, unit }: { name?: unknown; unit?: unknown } = { ...Object(body), ...path };
  const [subject] = [unitAt(error), name, unit].flatMap((one) =>
    typeof one === "string" && !one.startsWith("flotilla-") ? (catalog.get(one) ?? []) : [],
  );
  return errorInTermsOf(subject, error);
}
