// Debian's Patroni and etcd on the rig's machines, for comparison.
import { TRUST } from "../../e2e/fixtures/replica-set.ts";
import { waitUntil } from "../rig/process.ts";
import type { Machine } from "../rig/rig.ts";

export const patroniPackages = ["patroni", "python3-etcd", "etcd-server"];

/** 20 s is the smallest TTL that Patroni's manual allows. */
const TUNED = ["ttl=20", "loop_wait=2", "retry_timeout=8"];
const CONFIGURATION = "/etc/bench-patroni.yml";
const UNITS = ["bench-etcd.service", "bench-patroni.service"];

const unit = (user: string, command: string) => `[Unit]
After=local-disk.service
[Service]
User=${user}
ExecStart=${command}
KillMode=mixed
Restart=always
[Install]
WantedBy=multi-user.target
`;

function files({ name, address }: Machine, machines: readonly Machine[], programs: string) {
  const peers = machines.map((each) => `${each.name}=http://${each.address}:2380`).join(",");
  const etcd = [
    `etcd --name ${name} --data-dir /srv/local/etcd --initial-cluster ${peers}`,
    `--listen-peer-urls http://${address}:2380 --initial-advertise-peer-urls http://${address}:2380`,
    `--listen-client-urls http://${address}:2379 --advertise-client-urls http://${address}:2379`,
  ];

  const patroni = {
    scope: "bench",
    name,
    restapi: { listen: `${address}:8008`, connect_address: `${address}:8008` },
    etcd3: { hosts: machines.map((each) => `${each.address}:2379`) },
    bootstrap: { dcs: { synchronous_mode: true, postgresql: { use_pg_rewind: true } } },
    postgresql: {
      listen: "0.0.0.0:5432",
      connect_address: `${address}:5432`,
      data_dir: "/srv/local/patroni/pgdata",
      bin_dir: programs,
      pg_hba: ["local all all trust", "host replication all all trust", ...TRUST],
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
    },
  };

  return {
    "/etc/systemd/system/bench-etcd.service": unit("root", etcd.join(" ")),
    "/etc/systemd/system/bench-patroni.service": unit("postgres", `patroni ${CONFIGURATION}`),
    [CONFIGURATION]: JSON.stringify(patroni),
  };
}

export async function startPatroni(machines: readonly Machine[], programs: string) {
  for (const machine of machines) {
    for (const [path, text] of Object.entries(files(machine, machines, programs))) {
      await machine.exec("sh", "-c", 'printf %s "$1" >"$0"', path, text);
    }

    await machine.exec("install", "-d", "-o", "postgres", "/srv/local/patroni");
    await machine.exec("systemctl", "enable", "--now", ...UNITS);

    // The first power cut may come before the kernel has written these files.
    await machine.sync();
  }

  const control = (...args: string[]) => machines[0].exec("patronictl", "-c", CONFIGURATION, ...args);

  const members = async () =>
    (await (await fetch(`http://${machines[0].address}:8008/cluster`)).json()).members;

  const withRole = async (role: string) => (await members()).find((member) => member.role === role)?.name;

  const isInSync = async () =>
    (await members()).filter(({ lag, state }) => state === "running" && lag < 2 ** 20).length === 2 &&
    (await withRole("sync_standby")) !== undefined;

  const withJournals = async (error: Error): Promise<never> => {
    const journals = await Promise.all(
      machines.map(({ exec }) => exec("journalctl", "-bn60", "-ubench-*").catch(String)),
    );
    throw new Error([error.message, ...journals].join("\n"));
  };

  return {
    // The API does not answer while Patroni starts.
    untilInSync: () =>
      waitUntil(180_000, "Patroni has two standbys", () => isInSync().catch(() => false)).catch(withJournals),
    switchover: async () => control("switchover", "--force", "--candidate", await withRole("sync_standby")),
    tune: () => control("edit-config", "--force", ...TUNED.flatMap((setting) => ["--set", setting])),
    /** Otherwise a new primary acknowledges commits before it has a standby, which a replica set never does. */
    makeStrict: () => control("edit-config", "--force", "--set", "synchronous_mode_strict=true"),
    stop: () =>
      Promise.all(machines.map((machine) => machine.exec("systemctl", "disable", "--now", ...UNITS))),
  };
}
