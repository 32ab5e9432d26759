// Scripts that were written for fleetctl should work with flotillactl. They pass options for etcd, and flags as Go
// spells them (`--flag=true`, `--l`). This file translates both.

import { Option } from "commander";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { tell } from "../../../cli/output/terminal.ts";

/** The flags without a value here, for which Go also takes `--flag=true` and `--flag=false`. */
const booleans = [
  ...["debug", "experimental-api", "strict-host-key-checking", "help", "version"],
  ...["full", "no-legend", "no-block", "replace", "follow", "sudo", "stale", "forward-agent", "sign"],
];

/** Short flags that fleetctl also accepts as long ones, by mistake. */
const shorthands: Readonly<Record<string, string>> = {
  "--l": "--full",
  "--f": "--follow",
  "--A": "--forward-agent",
  "--h": "--help",
};

/** Rewrites Go's spelling of flags, up to `--`. */
export function fromGo(args: readonly string[]): string[] {
  const end = args.indexOf("--");
  const ours = end < 0 ? args : args.slice(0, end);
  return [...ours.flatMap(flagFromGo), ...(end < 0 ? [] : args.slice(end))];
}

function flagFromGo(arg: string): string[] {
  const [, name = "", value = ""] = /^--([a-zA-Z-]+)=(\w+)$/.exec(arg) ?? [];
  const isTrue = /^(1|t|true)$/i.test(value);
  const isFalse = /^(0|f|false)$/i.test(value);
  const long = shorthands[`--${name}`]?.slice(2) ?? name;
  if (!booleans.includes(long) || !(isTrue || isFalse)) return [shorthands[arg] ?? arg];
  if (isTrue) return [`--${long}`];

  return long === "strict-host-key-checking" ? ["--no-strict-host-key-checking"] : [];
}

export const deprecatedOptions = (): Option[] =>
  [
    "--driver <name>",
    "--etcd-key-prefix <prefix>",
    "--etcd-keyfile <file>",
    "--etcd-certfile <file>",
    "--etcd-cafile <file>",
    "--experimental-api",
  ].map((flags) => new Option(flags, "accepted for compatibility with fleetctl").hideHelp());

/** Prints what replaces fleetctl's options. Values for etcd's key files are used for our options. */
export function withoutDeprecated(options: GlobalOptions): GlobalOptions {
  const { driver, etcdKeyPrefix, etcdKeyfile, etcdCertfile, etcdCafile, experimentalApi } = options;
  const note = (flag: string, instead: string) => tell(`Note: ${flag} is ignored: ${instead}`);
  if (driver !== undefined && driver.toUpperCase() !== "API") {
    note(`--driver=${driver}`, "Flotilla does not use etcd; set --endpoint to one or more members.");
  }

  if (etcdKeyPrefix !== undefined) {
    note("--etcd-key-prefix", "Flotilla does not use etcd; select a cluster with --endpoint.");
  }

  if (experimentalApi !== undefined) note("--experimental-api", "you can remove it.");
  for (const [old, fresh, value] of [
    ["--etcd-keyfile", "--key-file", etcdKeyfile],
    ["--etcd-certfile", "--cert-file", etcdCertfile],
    ["--etcd-cafile", "--ca-file", etcdCafile],
  ]) {
    if (value !== undefined) tell(`Note: ${old} is deprecated; use ${fresh} instead.`);
  }

  const files = {
    keyFile: options.keyFile ?? etcdKeyfile,
    certFile: options.certFile ?? etcdCertfile,
    caFile: options.caFile ?? etcdCafile,
  };

  const given = Object.fromEntries(Object.entries(files).filter(([, file]) => file !== undefined));
  return { ...options, ...given };
}
