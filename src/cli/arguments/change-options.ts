// The options that the commands which change units share: how long to wait for the result, whether to accept a loss of
// data, and the settings for unit templates.

import { type Command, InvalidArgumentError, Option } from "commander";
import { spanIn } from "./span.ts";

/** How long the commands that change units wait for the result. */
export interface WaitOptions {
  readonly block: boolean;
  readonly blockAttempts?: number;
  readonly timeout?: number;
}

/** The duration of one attempt of fleetctl, as measured. */
const blockAttemptMs = 2000;

/** Longer than systemd's own start and stop timeouts (90 s each) one after the other. */
const defaultTimeoutMs = 300_000;

/** Commands that place units. */
const placing = ["load", "start", "restart", "scale"];

export function addWaitOptions(command: Command): Command {
  const more = placing.includes(command.name()) ? "; also wait for an eligible machine" : "";
  return command
    .option("--no-block", "return without waiting for the result")
    .option(
      "--block-attempts <n>",
      `wait up to n times 2 seconds${more}`,
      // fleetctl's 0 sets no limit.
      (text) => atLeast(0)(text) || undefined,
    )
    .option(
      "--timeout <seconds>",
      `how long to wait for the result, such as 90 or 10m (default 300)${more}`,
      spanIn("seconds", 0),
    );
}

export function timeoutMsOf({ timeout, blockAttempts }: Omit<WaitOptions, "block">): number {
  if (timeout !== undefined) return timeout * 1000;
  return blockAttempts === undefined ? defaultTimeoutMs : blockAttempts * blockAttemptMs;
}

/** With an explicit time limit the command also waits for a machine that can take the unit. */
export function isPatient({ timeout, blockAttempts }: Omit<WaitOptions, "block">): boolean {
  return timeout !== undefined || blockAttempts !== undefined;
}

/** A number option that commander refuses below `least`. */
export function atLeast(least: number): (text: string) => number {
  return (text) => {
    const number = Number(text);
    if (text.trim() !== "" && number >= least && Number.isFinite(number)) return number;
    throw new InvalidArgumentError(`Expected a number of at least ${least}.`);
  };
}

export interface DataLossOptions {
  readonly acceptDataLoss?: true;
}

export const dataLossOption = (): Option =>
  new Option("--accept-data-loss", "proceed even if a service would lose its most recent data");

export function addSourceOptions(command: Command): Command {
  return command
    .option("--replace", "replace the unit if the file has changed")
    .addOption(dataLossOption())
    .option("--set <name=value>", "set a template parameter; may be repeated", addSetting)
    .option(
      "--values <file>",
      "read template parameters from a TOML, JSON or YAML file; may be repeated",
      addSetting,
    )
    .addOption(new Option("--sign", "accepted for compatibility with fleetctl").hideHelp());
}

const addSetting = (setting: string, before: readonly string[] = []) => [...before, setting];
