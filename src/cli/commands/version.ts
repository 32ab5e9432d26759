// `flotillactl version` prints this program's version, and on request that of the connected member.

import type { Command } from "commander";
import { version } from "../../util/version.ts";
import { print, printJson } from "../output/terminal.ts";
import { openSession } from "../session.ts";

export function define(command: Command): void {
  command
    .option("--server", "also print the version and role of the connected member")
    .option("--json", "print the client and server versions as JSON")
    .action(async (options: { server?: boolean; json?: boolean }, command: Command) => {
      if (!options.json) print(`flotillactl version ${version}`);
      if (!options.server && !options.json) return;

      const server = await (await openSession(command)).client.call("GET /v1/version");
      if (options.json) return printJson({ client: version, ...server });

      const { member, role, cluster, leader, term, formats, certificateEnds } = server;
      print(`flotillad version ${server.version}`);
      print(`cluster ${cluster}, member ${member} (${role}), leader ${leader ?? "none"}, term ${term}`);
      print(`log format ${formats.inForce} (supported: ${formats.min} to ${formats.max})`);
      if (certificateEnds !== null) print(`certificate valid until ${certificateEnds.slice(0, 10)}`);
    });
}
