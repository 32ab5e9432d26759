// Finds out what the containers do, from the machines' processes, the published ports and the probes' logs. Neither
// Docker nor Flotilla is asked.
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import type { Machine, Rig } from "../../rig/rig.ts";
import { LOGS, type Project } from "./projects.ts";

/** The main process of a container. */
export interface Probe {
  readonly machine: Machine;
  readonly pid: string;
  readonly project: string;
  readonly service: string;
  readonly revision: string;
}

const ANSWER_LIMIT_MS = 10_000;

/** Packs BusyBox and probe.sh. Returns the path of the archive within the shared storage. */
export async function packImage({ machines, storage }: Rig): Promise<string> {
  const bin = `${storage.directory}/oracle/image/bin`;
  mkdirSync(bin, { recursive: true });
  cpSync(new URL("probe.sh", import.meta.url), `${bin}/probe`);

  for (const name of ["sh", "sleep", "httpd", "test"]) {
    symlinkSync("busybox", `${bin}/${name}`);
  }

  const script = 'cd "$0" && cp /usr/bin/busybox bin && tar -cf ../image.tar .';
  await machines[0]!.exec("sh", "-c", script, `${storage.mountPoint}/oracle/image`);
  return "oracle/image.tar";
}

export async function findProbes({ machines }: Rig): Promise<Probe[]> {
  const listings = machines.map(async (machine) => {
    const listing = await machine.exec("ps", "-eww", "-o", "pid=,ppid=,args=");
    const found = [...listing.matchAll(/^ *(\d+) +(\d+) \/bin\/sh \/bin\/probe (\S+) (\S+) (\S+)/gm)];

    // A child of the shell has the same arguments until it runs its program.
    return found
      .filter(([, , parent]) => !found.some(([, pid]) => pid === parent))
      .map(([, pid = "", , project = "", service = "", revision = ""]) => ({
        machine,
        pid,
        project,
        service,
        revision,
      }));
  });

  return (await Promise.all(listings)).flat();
}

export const readLog = ({ storage }: Rig, { name }: Project): string[] =>
  readFileSync(`${storage.directory}/${LOGS}/${name}`, "utf8").split("\n").slice(0, -1);

/** Undefined if the port does not answer. */
export const fetchPage = (host: string, port: number): Promise<string | undefined> =>
  new Promise((resolve) => {
    const options = { host, port, agent: false, signal: AbortSignal.timeout(ANSWER_LIMIT_MS) };
    const onError = (): void => resolve(undefined);
    get(options, (response) => text(response).then(resolve, onError)).on("error", onError);
  });

/** Asks every published port on every machine. Each answer has the form `MACHINE SERVICE REVISION`. */
export async function askPorts({ machines }: Rig, project: Project): Promise<string[]> {
  const ports = project.services.flatMap(({ port }) => port ?? []);

  const answers = machines.flatMap(({ name, address }) =>
    ports.map(async (port) => {
      const page = await fetchPage(address, port);
      return page === undefined ? [] : `${name} ${page.trim().replace(`${project.name} `, "")}`;
    }),
  );

  return (await Promise.all(answers)).flat().sort();
}
