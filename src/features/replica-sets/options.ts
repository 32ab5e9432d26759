// PrimaryHook= makes the three instances of a template a replica set, and names the script through which the cluster
// promotes one of them. This file declares and parses that option and those that go with it.

import type { OptionHooks } from "../../core/unit/hooks.ts";
import {
  type FlotillaOption,
  impliedFile,
  invalidOption,
  type OptionContext,
  readOption,
} from "../../core/unit/option.ts";
import { lastOf } from "../../core/unit/parse-context.ts";
import { oneOf, parseBoolean } from "../../core/unit/values.ts";
import { type FloatingAddress, readAddresses } from "../addresses/options.ts";
import { type DataOptions, derivedNames, readReplicatedData } from "../datasets/options/data.ts";
import { instancesOf, singleServiceOf, templateOfPrimaryUnit } from "../datasets/options/replica-set.ts";

/** The options of an instance of a replica set: three instances of a template, of which the cluster promotes one. */
interface PrimaryOptions {
  /** It also names the replica set. */
  readonly template: string;
  /** A shell command, or the name of the built-in hook. */
  readonly hook: string;
  readonly fencing: "lease" | "standbys";
  /** They belong to the primary, not to the instance. */
  readonly addresses: readonly FloatingAddress[];
  readonly data: DataOptions;
}

export const builtInHook = "postgresql";

/** Whether a unit's text sets PrimaryHook=, for callers that cannot parse it yet. */
export const hasPrimaryHook = (text: string): boolean => /^PrimaryHook\s*=\s*\S/m.test(text);

const section = "X-Flotilla";

/** @throws FlotillaError `flotilla-option-invalid` */
function readPrimary(ctx: OptionContext): PrimaryOptions | undefined {
  const hook = lastOf(ctx, section, "PrimaryHook");

  const refuseOption = (key: string, message: string, hint: string): void => {
    const item = lastOf(ctx, section, key);
    if (item) throw invalidOption(ctx, item.line, message, hint);
  };

  if (!hook) {
    refuseOption("PrimaryFencing", "PrimaryFencing= has no effect without PrimaryHook=", "add PrimaryHook=");
    return undefined;
  }

  const { name, isTemplate, template = name } = ctx.name;
  if (!/^[\w.-]{1,150}@\.service$/.test(template) || !(isTemplate || instancesOf(template).includes(name))) {
    throw invalidOption(
      ctx,
      hook.line,
      `PrimaryHook= is not valid in ${name}`,
      "a replica set consists of exactly NAME@1.service, NAME@2.service and NAME@3.service",
    );
  }

  refuseOption("Exclusive", "Exclusive= cannot be used with PrimaryHook=", "use PrimaryFencing= instead");
  if (parseBoolean(lastOf(ctx, section, "DataStandby")?.text ?? "") !== false) {
    refuseOption(
      "DataStandby",
      "DataStandby= cannot be used with PrimaryHook=",
      "the instances are the standbys",
    );
  }

  const data = readReplicatedData(ctx);
  if (!data) {
    throw invalidOption(ctx, hook.line, "PrimaryHook= requires Data=", "for example Data=/var/lib/db-data");
  }

  const fencing = readOption(ctx, "PrimaryFencing", oneOf("lease", "standbys"));
  return { template, hook: hook.text, fencing: fencing ?? "lease", addresses: readAddresses(ctx), data };
}

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Set for an instance of a replica set. Its addresses and data options are here, not in `addresses` and `data`. */
    readonly primary: PrimaryOptions | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "PrimaryHook",
    value: "COMMAND|postgresql",
    example: "PrimaryHook=/usr/local/bin/db-hook",
    isForPlacement: true,
    meaning:
      "Makes the instances 1, 2 and 3 of this template a replica set. Each instance stays on its machine with the directory in " +
      "Data=, and starts as a standby. The cluster promotes one instance by calling this shell command, or the built-in hook for " +
      "PostgreSQL. Address= and DataBackup= then apply to the primary.",
    isCommand: () => true,
    read(ctx) {
      const primary = readPrimary(ctx);
      if (!primary) return { primary };

      return {
        primary,
        exclusive: primary.fencing === "lease",
        files: impliedFile(primary.data.secret, "secret"),
      };
    },
  },
  {
    name: "PrimaryFencing",
    value: "lease|standbys",
    example: "PrimaryFencing=lease or PrimaryFencing=standbys",
    isForPlacement: true,
    meaning:
      "What a failover waits for. lease: the former primary has provably stopped; the instances are exclusive units. standbys: " +
      "both standbys have been disconnected from it, so it can acknowledge no write but may still answer reads; the instances " +
      "keep running without quorum. Default: lease.",
  },
];

export const hooks: OptionHooks = {
  options,
  isPart: (name) => templateOfPrimaryUnit(name) !== undefined,
  alsoOwnedBy({ name, requires }) {
    const template = templateOfPrimaryUnit(name);
    if (!template) return [];

    const { timer, backup } = derivedNames(singleServiceOf(template));
    return requires.includes(timer) ? [timer, backup] : [];
  },
};
