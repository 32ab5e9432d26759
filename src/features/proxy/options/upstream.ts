import { isUnitName } from "../../../core/unit/name.ts";
import { type OptionContext, readEach } from "../../../core/unit/option.ts";
import { listOf, wordsOf } from "../../../core/unit/parse-context.ts";
import type { NamedPort } from "../../../core/unit/port.ts";

/** A list of addresses that a proxy wants in an environment variable. */
export interface Upstream {
  readonly variable: string;
  /** A service, or a template for all its instances. */
  readonly unit: string;
  readonly portName: string | undefined;
}

/** @throws FlotillaError `flotilla-option-invalid` */
export const readUpstreams = (ctx: OptionContext): Upstream[] =>
  readEach(ctx, "Upstream", wordsOf(ctx, listOf(ctx, "X-Flotilla", "Upstream"), "keep"), {
    parse: (text) => {
      const [, variable, unit = "", portName] =
        /^([A-Z_][A-Z\d_]*)=(\S+\.service)(?::([a-z\d-]+))?$/.exec(text) ?? [];
      return variable !== undefined && isUnitName(unit) ? { variable, unit, portName } : undefined;
    },
    nameOf: ({ variable }) => variable,
    example: "Upstream=WEB=web@.service, or Upstream=API=api.service:http",
  });

export const portFor = (
  { portName }: Pick<Upstream, "portName">,
  ports: readonly NamedPort[],
): number | undefined =>
  ports.find(({ name, protocol }) => protocol === "tcp" && name === (portName ?? name))?.port;
