import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { fileURLToPath } from "node:url";
import { createClient } from "../../../src/api/client/client.ts";
import { createSecret } from "../../../src/cli/commands/token.ts";
import { servePage } from "../../../src/cli/commands/ui.ts";
import { describeError } from "../../../src/util/error.ts";
import { ownConfig } from "../rig/own-config.ts";
import type { Site } from "./site.ts";
import { headline, say } from "./telling.ts";

const powerProgram = fileURLToPath(new URL("./power.mjs", import.meta.url));

/** Serves the web UI and the commands `flotillactl` and `power` until this process ends, and says how to use them. */
export async function keep(site: Site, unsetVariables: readonly string[]): Promise<void> {
  const [bin, socket] = [`${ownConfig()}/bin`, `${ownConfig()}/power.sock`];
  mkdirSync(bin);

  const unset = unsetVariables.flatMap((name) => ["-u", name]);
  writeCommand(`${bin}/flotillactl`, ["env", ...unset, ...site.client]);
  writeCommand(`${bin}/power`, [process.execPath, powerProgram, socket]);
  await servePower(site, socket);

  const { secret, sha256 } = await createSecret();
  await createClient(site.connection).call("POST /v1/tokens", {
    body: { name: "demo", role: "admin", sha256 },
  });

  const page = await servePage(site.connection, 0, async () => secret);

  headline("The cluster keeps running until you press Ctrl-C");
  say(`Web UI: ${page.address}

In another terminal${process.getuid?.() === 0 ? ", as root" : ""}:
  export PATH=${quote(bin)}:"$PATH"
  flotillactl list-units
  power off m1    # cut the power of a machine
  power on m1`);
}

const quote = (word: string): string =>
  /^[\w/.:=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

const writeCommand = (path: string, argv: readonly string[]): void =>
  writeFileSync(path, `#!/bin/sh\nexec ${argv.map(quote).join(" ")} "$@"\n`, { mode: 0o700 });

/** Answers power.mjs, which sends its arguments as the path. */
async function servePower(site: Site, socket: string): Promise<void> {
  const server = createServer(({ url = "" }, response) => {
    const answer = (status: number, text: string) => void response.writeHead(status).end(text);
    const [, state, machine = ""] = /^\/(on|off)\/([^/]+)$/.exec(url) ?? [];
    if (!site.machines.includes(machine)) {
      return answer(400, `usage: power on|off ${site.machines.join("|")}`);
    }

    site.power(machine, state === "on").then(
      () => answer(200, `${machine} is ${state}.`),
      (error) => answer(500, `cannot switch ${machine} ${state}: ${describeError(error)}`),
    );
  });

  await once(server.listen(socket), "listening");
}
