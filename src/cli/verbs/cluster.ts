import type { Command } from "commander";
import { findContext, readContexts, writeContexts } from "../connection/contexts.ts";
import { formatTable } from "../output/table.ts";
import { print } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { askForStatus, formatStatus } from "../status/cluster-status.ts";

export function define(cluster: Command): void {
  cluster
    .command("list")
    .description("list the clusters that were bootstrapped from here")
    .option("--json", "print one JSON object")
    .action(({ json }: { readonly json?: boolean }) => {
      const { current, clusters } = readContexts();
      if (json) return print(JSON.stringify({ current, clusters }, null, 2));
      const rows = Object.entries(clusters).map(([name, { endpoint }]) => [
        name === current ? "*" : "",
        name,
        endpoint,
      ]);
      for (const line of formatTable([["CURRENT", "CLUSTER", "ENDPOINT"], ...rows])) print(line);
    });
  cluster
    .command("status")
    .description("show a summary of the cluster, and its problems")
    .option("--json", "print one JSON object")
    .action(async ({ json }: { readonly json?: boolean }, self: Command) => {
      const status = await askForStatus((await openSession(self)).client);
      if (json) return print(JSON.stringify(status, null, 2));
      for (const line of formatStatus(status)) print(line);
    });
  cluster
    .command("use")
    .argument("<name>", "as cluster list shows it")
    .description("make this cluster the current one, which is used without --cluster")
    .action((name: string) => {
      const contexts = readContexts();
      findContext(contexts, name);
      writeContexts({ ...contexts, current: name });
      print(`Cluster ${name} is the current one now`);
    });
  cluster
    .command("forget")
    .argument("<name>", "as cluster list shows it")
    .description("forget how to reach a cluster; the cluster itself goes on")
    .action((name: string) => {
      const { current, clusters } = readContexts();
      findContext({ current, clusters }, name);
      const { [name]: _, ...others } = clusters;
      writeContexts({ current: current === name ? null : current, clusters: others });
      print(`Cluster ${name} forgotten`);
    });
}
