// Follows a page of the manual on a rig, as a reader would at a workstation with a fresh home directory.
import { execFile, spawn } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout } from "node:timers/promises";
import { initWithProfile, onRigNetwork, prepareBootstrap } from "../rig/operator.ts";
import { checkout } from "../rig/release.ts";
import type { Rig } from "../rig/rig.ts";
import { type Step, stepsOf } from "./steps.ts";

const COMMAND_TIMEOUT_MS = 300_000;

/** A machine whose boot has tripped its rate limit for SSH returns after about a minute. */
const RETRY_TIMEOUT_MS = 120_000;

export const stepsOfPage = (page: string) => stepsOf(page, readFileSync(`${checkout}/docs/${page}`, "utf8"));

export async function openReader(rig: Rig) {
  // init names the cluster after the directory.
  const home = `${rig.directory}/harbour`;
  mkdirSync(home, { recursive: true });

  const SSH_AUTH_SOCK = `${home}/agent`;
  const agent = spawn("ssh-agent", ["-D", "-a", SSH_AUTH_SOCK], { stdio: "ignore" });
  agent.unref();
  process.on("exit", () => agent.kill());

  const PATH = `${checkout}/bin:${dirname(process.execPath)}:${process.env["PATH"]}`;
  const { CONTAINERS_STORAGE_CONF } = process.env;
  const options = {
    cwd: home,
    env: { PATH, HOME: home, SSH_AUTH_SOCK, CONTAINERS_STORAGE_CONF, NO_COLOR: "1" },
    timeout: COMMAND_TIMEOUT_MS,
  };

  const execute = (...argv: string[]) =>
    new Promise<{ code: number; stdout: string; stderr: string }>((resolve) => {
      const [program = "", ...args] = [...rig.workstation, ...argv];
      const child = execFile(program, args, options, (_, stdout, stderr) =>
        resolve({ code: child.exitCode ?? -1, stdout, stderr }),
      );
      child.stdin?.end();
    });

  const flotillactl = (args: readonly string[]) => execute("flotillactl", ...args);
  let isFromInit = false;

  async function onWorkstation(script: string) {
    if (rig.profile.length > 0 && /^flotillactl init .*\s*$/.test(script)) {
      isFromInit = true;
      return {
        status: 0,
        output: await initWithProfile(rig, script.trim().split(" ").slice(1), flotillactl),
      };
    }

    if (/^(echo off \| )?flotillactl bootstrap cluster\.toml/m.test(script)) {
      await prepareBootstrap(rig, `${home}/cluster.toml`, flotillactl, {
        heedsWarnings: true,
        isFromInit,
      });
    }

    const { code, stdout } = await execute("bash", "-eo", "pipefail", "-c", `exec 2>&1\n${script}`);
    return { status: code, output: stdout };
  }

  async function onMachines(on: string, script: string) {
    const machines = rig.machines.filter(({ name }) => on === "every machine" || on === name);
    if (machines.length === 0) throw new Error(`there is no machine ${on}`);

    let output = "";
    for (const machine of machines) output += await machine.exec("bash", "-eo", "pipefail", "-c", script);

    // A reader is slow enough for the kernel to write these changes before the next power cut.
    for (const machine of machines) await machine.sync();
    return { status: 0, output };
  }

  /** Returns the output. The only change to the text is that the rig's network replaces 192.0.2.0/24. */
  async function run(step: Omit<Step, "action">) {
    const script = onRigNetwork(rig, step.text);
    const pattern = new RegExp(step.until ?? step.expect ?? "", "m");
    const deadline = Date.now() + (step.until === undefined ? 0 : RETRY_TIMEOUT_MS);

    for (;;) {
      const { status, output } = await (step.on ? onMachines(step.on, script) : onWorkstation(script));
      const isGood = status === Number(step.status ?? 0) && pattern.test(output);
      if (isGood) return output;
      if (Date.now() >= deadline) {
        throw new Error(
          `${step.at}: exit status ${status}, expected output ${pattern}\n${script}\n${output}`,
        );
      }

      await setTimeout(1_000);
    }
  }

  async function powerOn() {
    await Promise.all(rig.machines.map((machine) => machine.boot()));
    await run({
      at: "power-on",
      text: "flotillactl cluster status",
      until: "members +3 of 3.*\\nmachines +3 of 3",
    });
  }

  async function powerOff({ at, text: unit }: Step) {
    const name = await run({ at, text: `flotillactl list-units --no-legend --fields machine-name ${unit}` });
    const machine = rig.machines.find((each) => each.name === name.trim());
    if (!machine) throw new Error(`${at}: ${unit} is on no machine: ${name}`);

    await machine.vanish();
  }

  async function follow(steps: readonly Step[]) {
    for (const step of steps.filter(({ skip }) => skip === undefined)) {
      if (step.action === "power-on") {
        await powerOn();
      } else if (step.action === "power-off") {
        await powerOff(step);
      } else {
        const began = performance.now();
        const output = await run(step);
        const seconds = Math.round((performance.now() - began) / 1000);

        if (process.env["FLOTILLA_TRANSCRIPT"]) {
          console.log(`\n## ${step.at} (${seconds} s)\n${step.text.trim()}\n${output}`);
        }
      }
    }
  }

  await run({ at: "ssh-agent", text: `ssh-add ${rig.keyFile}`, until: "added" });
  return { home, run, follow, powerOn };
}
