// pgbench beside the soak's own client, and the check of the tables that it leaves.
import { spawn } from "node:child_process";
import { amcheck, sqlOn } from "../../e2e/fixtures/replica-set.ts";
import type { Site } from "./site.ts";

export interface Load {
  /** Checks every instance with amcheck, and pgbench's own invariant on each. */
  check(): Promise<void>;
  stop(): void;
}

/** The host has two cores, and the leases must not expire because of the load. */
const TRANSACTIONS_PER_S = 50;

const BALANCED = `SELECT (SELECT sum(abalance) FROM pgbench_accounts) = ALL (ARRAY[(SELECT sum(bbalance) FROM pgbench_branches),
  (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(delta) FROM pgbench_history)])`;

export async function startLoad(site: Site, print: (line: string) => void): Promise<Load> {
  const { hosts, database, report } = site;
  await database.primary().exec("runuser", "-u", "postgres", "--", "pgbench", "--initialize", "--quiet");

  const server = `host=${hosts.map(({ address }) => address)} user=postgres target_session_attrs=read-write connect_timeout=2 tcp_user_timeout=3000`;
  let [isStopped, child] = [false, undefined];

  // pgbench ends at every failover.
  const run = () => {
    if (isStopped) return;

    child = spawn(
      "pgbench",
      ["--no-vacuum", "--client=2", "--time=30", `--rate=${TRANSACTIONS_PER_S}`, server],
      { stdio: "ignore" },
    );

    child.on("exit", () => setTimeout(run, 300));
  };

  const stop = () => {
    isStopped = true;
    child?.kill();
  };

  process.once("exit", stop);
  run();

  return {
    stop,
    check: async () => {
      for (const host of hosts.filter((each) => each !== site.defect?.machine)) {
        await amcheck(database.primary(), host).catch((error) =>
          report("lost_acks", `amcheck fails on ${host.name}: ${error}`),
        );

        if ((await sqlOn(host, BALANCED)) !== "t") {
          report("lost_acks", `pgbench's balances differ on ${host.name}`);
        }
      }

      print(
        `amcheck done after ${await sqlOn(database.primary(), "SELECT count(*) FROM pgbench_history")} pgbench transactions`,
      );
    },
  };
}
