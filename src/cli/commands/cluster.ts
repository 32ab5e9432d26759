import type { Command } from "commander";
import { findContext, readContexts, writeContexts } from "../connection/contexts.ts";
import { exitCodes } from "../exit.ts";
import { formatTable } from "../output/table.ts";
import { print } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { askForStatus, formatStatus } from "../status/cluster-status.ts";

export function define(cluster: Command): void {
  cluster
    .command("list")
    .description("list the clusters that were bootstrapped from this host")
    .option("--json", "print the result as JSON")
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
    .description("show the health of the cluster and its problems")
    .option("--check", "exit with status 1 if there is a critical problem or a warning")
    .option("--json", "print the result as JSON")
    .action(async ({ check, json }: { readonly check?: boolean; readonly json?: boolean }, self: Command) => {
      const status = await askForStatus((await openSession(self)).client);
      if (check && !status.isHealthy) process.exitCode = exitCodes.failed;
      if (json) return print(JSON.stringify(status, null, 2));
      for (const line of formatStatus(status)) print(line);
    });
  cluster
    .command("use")
    .argument("<name>", "cluster name, as shown by cluster list")
    .description("select the cluster to use when --cluster is not given")
    .action((name: string) => {
      const contexts = readContexts();
      findContext(contexts, name);
      writeContexts({ ...contexts, current: name });
      print(`Switched to cluster ${name}`);
    });
  cluster
    .command("forget")
    .argument("<name>", "cluster name, as shown by cluster list")
    .description("remove the local connection settings for a cluster; the cluster is not affected")
    .action((name: string) => {
      const { current, clusters } = readContexts();
      findContext({ current, clusters }, name);
      const { [name]: _, ...others } = clusters;
      writeContexts({ current: current === name ? null : current, clusters: others });
      print(`Removed the connection settings for cluster ${name}`);
    });
}
