// Runs two projects on one machine of each side, and compares who can connect to whom: from every container, and from a host
// outside, to every container's address, to every published port, and to the names of the services.
import { mkdirSync, writeFileSync } from "node:fs";
import { fetchPage } from "./observe.ts";
import { directoryOf, type Side } from "./play.ts";
import { IMAGE, type Project } from "./projects.ts";

const PORT = 8_000;
const published = { open: 9_001, local: 9_002, bound: 9_003 };

const server = (more: object = {}): object => ({
  image: IMAGE,
  command: ["/bin/httpd", "-f", "-p", String(PORT), "-h", "/bin"],
  expose: [String(PORT)],
  stop_grace_period: "1s",
  ...more,
});

/** The services named `app` have a replica under Flotilla. Compose ignores that key. */
const replica = { "x-flotilla": { replicas: 1 } };

const files: Record<string, { services: Record<string, object>; networks: object }> = {
  left: {
    services: {
      web: server({ networks: ["front"], ports: [`${published.open}:${PORT}`] }),
      db: server({ networks: ["back"], ports: [`127.0.0.1:${published.local}:${PORT}`] }),
      vault: server({ networks: ["inner"] }),
      app: server({ networks: ["back", "inner"], ...replica }),
    },
    networks: { front: {}, back: {}, inner: { internal: true } },
  },
  right: {
    services: { web: server({ ports: [`${published.bound}:${PORT}`] }), app: server(replica) },
    networks: { default: { driver_opts: { "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1" } } },
  },
};

/** Prints the labels of the arguments LABEL=HOST:PORT that answer. */
const ASK = `for one; do
  busybox timeout 5 busybox wget -qO /dev/null "http://\${one#*=}/probe" 2>/dev/null && echo "\${one%=*}" &
done; wait`;

/** Deploys the projects, and returns a line for each connection that succeeds. */
export async function findConnections(side: Side, engine: "docker" | "podman"): Promise<string[]> {
  const machine = side.rig.machines[0]!;

  for (const [name, file] of Object.entries(files)) {
    const project: Project = { name, services: [], steps: [] };
    const directory = `${side.rig.storage.directory}/${directoryOf(project)}`;
    mkdirSync(directory, { recursive: true });
    writeFileSync(`${directory}/compose.yaml`, JSON.stringify(file));

    const { isSuccess, output } = await side.command(project, "up");
    if (!isSuccess) throw new Error(`${side.name} cannot start ${name}:\n${output}`);
  }

  const ids = (await machine.exec(engine, "ps", "--quiet")).trim().split("\n");
  const format = "{{.Name}}{{range .NetworkSettings.Networks}} {{.IPAddress}}{{end}}";
  const listing = await machine.exec(engine, "container", "inspect", "--format", format, ...ids);
  const containers = [...listing.matchAll(/^\/?((\w+)-([a-z]+)\S*) (.+)/gm)].map(
    ([, name = "", project = "", service = "", addresses = ""]) => ({ name, project, service, addresses }),
  );

  const found: string[] = [];
  for (const from of containers) {
    const others = containers.filter((to) => to !== from);

    // Within its project a replica has no address, and only uses names.
    const isApart = (to: typeof from): boolean =>
      to.project === from.project && [to.service, from.service].includes("app");

    const targets = [
      ...Object.entries(published).map(([name, port]) => `the ${name} port=${machine.address}:${port}`),
      ...others
        .filter((to) => !isApart(to))
        .flatMap((to) =>
          to.addresses.split(" ").map((ip) => `the address of ${to.project}-${to.service}=${ip}:${PORT}`),
        ),
      ...others
        .filter((to) => to.project === from.project && to.service !== "app")
        .map(({ service }) => `the name ${service}=${service}:${PORT}`),
    ];

    const answers = await machine.exec(engine, "exec", from.name, "/bin/sh", "-c", ASK, "sh", ...targets);
    found.push(...(answers.match(/.+/g) ?? []).map((to) => `${from.project}-${from.service} reaches ${to}`));
  }

  for (const [name, port] of Object.entries(published)) {
    if ((await fetchPage(machine.address, port)) !== undefined)
      found.push(`a host outside reaches the ${name} port`);
  }

  return [...new Set(found)].sort();
}

/** The manual lists this difference: with br_netfilter, Podman's bridge does not return a packet to its sender. */
const isOwnPort = (line: string): boolean => line === "left-web reaches the open port";

export const describeDifferences = (compose: readonly string[], flotilla: readonly string[]): string[] => [
  ...compose
    .filter((line) => !flotilla.includes(line) && !isOwnPort(line))
    .map((line) => `Only with Compose: ${line}`),
  ...flotilla.filter((line) => !compose.includes(line)).map((line) => `Only with Flotilla: ${line}`),
];
