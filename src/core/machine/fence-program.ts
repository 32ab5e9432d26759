// A fencing device powers a machine off through a program on the leader's own host, such as a ClusterLabs fence agent.
// This file runs that program with a time limit, and removes the device's secrets from its output. ../leader/fencing.ts
// decides when.

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { systemClock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  describeDevice,
  type FenceAction,
  type FenceDevice,
  fenceCommand,
  fenceInput,
  withoutSecrets,
} from "../lease/fence-device.ts";

/** Longest run of a device's program, in milliseconds: most leases end sooner. */
const LIMIT_MS = 20_000;
const OUTPUT_CHARS_MAX = 2_000;

/** A program's last output may arrive after its end, and its children may keep the output open; in milliseconds. */
const LAST_WORDS_MS = 100;

/**
 * Runs a fencing device's program on this host, with its settings on stdin. Resolves with any exit status, and with the
 * output without secrets. Rejects with "fence-failed" if there is no exit status: the program could not start, took too
 * long, or was aborted by `signal`. Its process group is then killed.
 */
export function runFenceProgram(
  device: FenceDevice,
  action: FenceAction,
  signal: AbortSignal,
  { limitMs = LIMIT_MS }: { readonly limitMs?: number } = {},
): Promise<{ readonly exitCode: number; readonly output: string }> {
  const { argv, end: endUnit } = confined(fenceCommand(device, action), limitMs);
  const [program = "", ...args] = argv;
  return new Promise((resolve, reject) => {
    // The program leads its own process group, so that everything it started can be killed.
    const child = spawn(program, args, { detached: true, stdio: "pipe", env: environment() });
    let rawOutput = "";
    const output = () => withoutSecrets(device, rawOutput).trim().replaceAll(/\s+/g, " ");

    const fail = (what: string, cause?: unknown): void => {
      settled();
      reject(
        new FlotillaError("fence-failed", `fencing action "${action}" ${what}`, {
          at: describeDevice(device),
          cause,
        }),
      );
    };

    const kill = (why: string): void => {
      if (child.pid !== undefined) killGroup(child.pid);
      endUnit();
      fail(`${why}: ${output()}`);
    };

    const abandon = () => kill("was aborted");
    const cancel = systemClock.after(limitMs, () => kill(`timed out after ${limitMs} ms`));

    const settled = (): void => {
      cancel();
      signal.removeEventListener("abort", abandon);
    };

    const end = (): void => {
      settled();
      const { exitCode, signalCode } = child;
      if (exitCode === null) fail(`was killed by ${signalCode}: ${output()}`);
      else resolve({ exitCode, output: output() });
    };

    signal.addEventListener("abort", abandon);
    if (signal.aborted) abandon();

    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        rawOutput = (rawOutput + text).slice(0, OUTPUT_CHARS_MAX);
      });
    }

    child.on("error", (cause) => fail("could not be started", cause));
    child.on("exit", () => systemClock.after(LAST_WORDS_MS, end)).on("close", end);

    // A program may ignore its settings.
    child.stdin.on("error", () => {});
    child.stdin.end(fenceInput(device, action));
  });
}

/**
 * Such a program may need a home directory or a lock, which the confinement of flotillad.service denies. As a service, flotillad
 * therefore runs the program in a separate unit.
 */
function confined(
  command: readonly string[],
  limitMs: number,
): { readonly argv: readonly string[]; end(): void } {
  if (process.env["INVOCATION_ID"] === undefined) return { argv: command, end: () => {} };

  const unit = `flotilla-fence-${randomUUID()}.service`;
  const options = ["--quiet", "--pipe", "--wait", "--collect", "--service-type=exec", `--unit=${unit}`];

  const limits = [
    `--property=RuntimeMaxSec=${limitMs / 1_000}`,
    "--property=TimeoutStopSec=1",
    `--setenv=LANG=C`,
  ];

  // Variables are for the shell to expand. A "$$" stays, because existing commands may use it to get past systemd.
  const words = command.map((word) => word.replaceAll(/\$\$?/g, () => "$$"));
  return {
    argv: ["systemd-run", ...options, ...limits, "--", ...words],
    end: () =>
      void spawn("systemctl", ["kill", "--signal=KILL", unit], { stdio: "ignore" }).on("error", () => {}),
  };
}

function killGroup(leader: number): void {
  try {
    process.kill(-leader, "SIGKILL");
  } catch {
    // All of it has ended already.
  }
}

/**
 * Debian keeps the agents in /usr/sbin. They get nothing else from our environment. With a directory that this user cannot search,
 * a missing agent would be reported as "permission denied".
 */
const environment = () => ({
  PATH: `${process.env["PATH"] ?? ""}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`
    .split(":")
    .filter((directory) => existsSync(`${directory}/.`))
    .join(":"),
  LANG: "C",
});
