import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { cgroupProblem } from "./cgroup.ts";
import { installPackages, missingPackages } from "./install.ts";

export const ADVICE =
  "test machines need root on a Linux host, in a virtual machine or in a privileged container";

/** The namespaces end with the command, so a probe leaves nothing behind. */
const worksInNamespaces = (...argv: string[]): boolean =>
  spawnSync("unshare", ["--mount", "--net", ...argv], { stdio: "ignore" }).status === 0;

/** An obstacle that no installation removes. */
function privilegeProblem(): string | undefined {
  if (process.platform !== "linux") return `this is ${process.platform}`;
  if (process.getuid?.() !== 0) return "not running as root";
  if (!worksInNamespaces("true")) return "cannot create mount and network namespaces";
  if (!existsSync("/dev/loop-control")) return "no loop devices";

  return cgroupProblem();
}

/** Why machines cannot be booted on this host, in words for a person; undefined when they can. */
export function rigAvailable(): string | undefined {
  const problem = privilegeProblem();
  if (problem !== undefined) return `${problem}; ${ADVICE}`;

  const missing = missingPackages();
  if (missing.length > 0) return `not installed: ${missing.join(", ")} (\`just rig install\` does it)`;

  const hasBridges = worksInNamespaces("ip", "link", "add", "probe", "type", "bridge");
  return hasBridges ? undefined : `cannot create a network bridge; ${ADVICE}`;
}

/** The same, after installing missing packages if that can help. */
export async function whyNoMachines(say: (line: string) => void): Promise<string | undefined> {
  try {
    if (privilegeProblem() === undefined) await installPackages(say);
    return rigAvailable();
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Exits with status 1 and the reason unless machines can be booted. */
export async function requireMachines(program: string): Promise<void> {
  const say = (line: string) => console.error(`${program}: ${line}`);
  const reason = await whyNoMachines(say);
  if (reason === undefined) return;

  say(reason);
  process.exit(1);
}
