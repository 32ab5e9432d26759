// The files with which an operator deploys the service of a life. Each program syncs a write before it acknowledges it.
import { stringify } from "smol-toml";
import { isCompose, isTemplate, type Life } from "./lives.ts";

export const IMAGE = "localhost/life-redis";

export interface Deployment {
  readonly name: string;
  readonly port: number;
}

/** The directory in `Data=`. A template derives it from the name, and a written unit keeps it through a rename. */
export const dataDirectoryOf = (life: Life, { name }: Deployment): string =>
  isTemplate(life) ? `/var/lib/${name}-data` : `/var/lib/s${life.seed}`;

export const isPackage = ({ kind }: Life): boolean => kind.startsWith("package");

/** A package creates an empty subdirectory on every machine, as Debian's Prometheus does. */
export const filesDirectoryOf = (life: Life, deployment: Deployment): string =>
  `${dataDirectoryOf(life, deployment)}${isPackage(life) ? "/db" : ""}`;

export const redisServer = (port: number, bind = "127.0.0.1"): string =>
  `/usr/bin/redis-server --port ${port} --bind ${bind} --protected-mode no --appendonly yes --appendfsync always`;

const limitLines = ({ limitS }: Life): string[] => (limitS ? [`MaxDataLoss=${limitS}s`] : []);

function serviceLines(life: Life, deployment: Deployment): string[] {
  const server = redisServer(deployment.port);
  const directory = filesDirectoryOf(life, deployment);

  if (life.kind === "package") return ["User=redis", `ExecStart=${server} --dir ${directory}`];

  // Like Debian's Mosquitto, it starts as root and changes its user itself.
  if (life.kind === "package-without-user") {
    return [
      `ExecStart=/usr/bin/setpriv --reuid=redis --regid=redis --clear-groups ${server} --dir ${directory}`,
    ];
  }

  return [
    life.kind === "dynamic-user" ? "DynamicUser=yes" : "User=redis",
    `StateDirectory=s${life.seed}`,
    `WorkingDirectory=${directory}`,
    `ExecStart=${server}`,
  ];
}

function unitFile(life: Life, deployment: Deployment): string {
  const copies = life.hasCopies ? [`Data=${dataDirectoryOf(life, deployment)}`, "DataStandby=yes"] : [];
  const service = ["Type=exec", ...serviceLines(life, deployment), "Restart=on-failure"];
  return ["[Service]", ...service, "[X-Flotilla]", ...copies, ...limitLines(life), ""].join("\n");
}

function composeFile({ kind, limitS }: Life, { name, port }: Deployment): string {
  const hasVolume = kind === "compose-volume";
  const db = {
    image: IMAGE,
    command: `${redisServer(6379, "0.0.0.0")} --dir /data`,
    restart: "unless-stopped",
    ports: [`127.0.0.1:${port}:6379`],
    volumes: [hasVolume ? "data:/data" : "./data:/data"],
  };

  return JSON.stringify({
    name,
    services: { db },
    ...(hasVolume && { volumes: { data: {} } }),
    ...(limitS && { "x-flotilla": { max_data_loss: `${limitS}s` } }),
  });
}

/** The directory for `apply`, as the text of each path. */
export function filesOf(life: Life, deployment: Deployment): Record<string, string> {
  const { name, port } = deployment;
  if (isCompose(life)) return { "compose.yaml": composeFile(life, deployment) };

  const owns = [`s${life.seed}.service`, `s${life.seed}r*.service`];
  if (!isTemplate(life)) {
    return { "flotilla.toml": stringify({ owns }), [`${name}.service`]: unitFile(life, deployment) };
  }

  const template = life.kind.replace("-template", ".service");
  const set = { name, port, mount: "/var/lib", local: true, bind: ["127.0.0.1"] };

  return {
    "flotilla.toml": stringify({
      owns,
      render: [{ template, set: { ...set, ...(life.hasCopies && { standby: "yes" }) } }],
    }),
    ...(life.limitS && {
      [`${name}.service.d/limit.conf`]: ["[X-Flotilla]", ...limitLines(life), ""].join("\n"),
    }),
  };
}
