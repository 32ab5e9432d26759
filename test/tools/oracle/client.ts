// Runs flotillactl inside this process. The oracle issues thousands of commands, and starting Node for each would cost
// more than everything else together. Each command gets fresh modules and its own `process` object.
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { Readable, Writable } from "node:stream";
import { runInThisContext } from "node:vm";
import { limitPerTurn } from "../../../src/util/concurrency.ts";
import { ownConfig } from "../rig/own-config.ts";
import { checkout } from "../rig/release.ts";

export interface Result {
  readonly isSuccess: boolean;
  /** Standard output and standard error. */
  readonly output: string;
}

export type Flotillactl = (...args: string[]) => Promise<Result & { readonly status: number }>;

type Program = (process: object) => (require: (name: string) => unknown, url: string) => Promise<void>;

/** Builds the client from the sources of a release. Its commands go to the member with this API socket. */
export async function loadFlotillactl(
  directory: string,
  socket: string,
  release = checkout,
): Promise<Flotillactl> {
  const { bundleClient } = await import(join(release, "test/cli/bundle-client.ts"));
  await bundleClient(directory);

  const filename = `${directory}/client.js`;
  const program: Program = runInThisContext(`(process) => ${readFileSync(filename, "utf8")}`, { filename });
  const require = createRequire(import.meta.url);

  // Otherwise a command could inherit an idle connection that the member is just closing.
  http.globalAgent = new http.Agent({ keepAlive: false });

  const env = { NO_COLOR: "1", XDG_CONFIG_HOME: ownConfig(), FLOTILLACTL_ENDPOINT: `unix://${socket}` };

  // If all commands of a round began at once, the first would send its request too late.
  const nextTurn = limitPerTurn(1);

  return async (...args) => {
    await nextTurn();

    let output = "";
    const terminal = new Writable({
      write: (chunk, _encoding, done) => {
        output += chunk;
        done();
      },
    });

    const { platform, pid, version, versions, cwd, getuid } = process;
    const own = Object.assign(new EventEmitter(), {
      ...{ platform, pid, version, versions, cwd, getuid, env },
      ...{ stdin: Readable.from([]), stdout: terminal, stderr: terminal },
      argv: [process.execPath, "flotillactl", ...args],
      exitCode: undefined as number | undefined,
    });

    await program(own)((name) => (/^(node:)?process$/.test(name) ? own : require(name)), import.meta.url);
    return { isSuccess: own.exitCode === 0, status: Number(own.exitCode), output };
  };
}
