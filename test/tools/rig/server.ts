import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Socket } from "node:net";

/** Runs a program on the host, with only this environment, until it is stopped or this process ends. */
export function startServer(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const child = spawn("/usr/bin/setpriv", ["--pdeathsig=KILL", program, ...args], { env });
  let log = "";
  child.unref();

  for (const stream of [child.stdout, child.stderr]) {
    (stream as Socket).unref().on("data", (chunk) => (log += chunk));
  }

  return {
    log: (): string => log,
    assertRunning: (): void => {
      if (child.exitCode !== null) throw new Error(`${program} exited with ${child.exitCode}:\n${log}`);
    },
    stop: async (): Promise<void> => {
      child.ref();
      if (child.kill("SIGKILL")) await once(child, "exit");
    },
  };
}
