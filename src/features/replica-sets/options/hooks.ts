import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { type FlotillaOption, impliedFile } from "../../../core/unit/option.ts";
import { derivedNames } from "../../datasets/options/data.ts";
import { type PrimaryOptions, readPrimary, singleServiceOf, templateOfPrimaryUnit } from "./primary.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** Of an instance of a replica set, whose `addresses` and `data` are found here. */
    readonly primary: PrimaryOptions | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "PrimaryHook",
    rank: 120,
    value: "COMMAND|postgresql",
    example: "PrimaryHook=/usr/local/bin/db-hook",
    format: 9,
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
    format: 9,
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
