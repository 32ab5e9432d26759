import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import { served } from "../api/served.ts";
import { buildClient, runClient } from "./flotillactl.ts";

/** A suite in which each test has the bundled client, an empty working directory, and a real leader with simulated machines. */
export function workspaceSuite(name: string) {
  const test = suite(name);
  let client: Awaited<ReturnType<typeof buildClient>>;
  test.before(async () => {
    client = await buildClient();
    for (const part of ["templates", "units"]) {
      symlinkSync(fileURLToPath(new URL(`../../${part}`, import.meta.url)), join(dirname(client.file), part));
    }
  });

  test.after(() => client.remove());
  test.before.each(async (context) => {
    const cluster = await served(["m1", "m2"]);
    const cwd = mkdtempSync(join(tmpdir(), "flotilla-workspace-"));
    const ticking = setInterval(() => void cluster.pass(200), 20);

    const env = {};
    const place = (path: string) => {
      mkdirSync(dirname(join(cwd, path)), { recursive: true });
      return join(cwd, path);
    };

    Object.assign(context, {
      cluster,
      place,
      /** The client's environment variables. */
      env,
      units: cluster.replica.state.units,
      write: (files: Record<string, string>) => {
        for (const [path, text] of Object.entries(files)) writeFileSync(place(path), text);
      },
      link: (path: string, target: string) => symlinkSync(target, place(path)),
      remove: (path: string) => rmSync(place(path), { recursive: true }),
      /** Returns all output, and fails unless the command exits with `status`. Null accepts any. */
      run: async (status: number | null, line: string, ...more: string[]) => {
        const endpoint = `unix://${cluster.socket}`;
        const { exitCode, stdout, stderr } = await runClient(client.file, [...line.split(" "), ...more], {
          endpoint,
          cwd,
          env,
        });
        if (status !== null && exitCode !== status) {
          throw new Error(`${line}: exit status ${exitCode}\n${stdout}${stderr}`);
        }

        return stdout + stderr;
      },
      end: async () => {
        clearInterval(ticking);
        rmSync(cwd, { recursive: true });
        await cluster.end();
      },
    });
  });

  test.after.each(({ end }) => end());
  return test;
}
