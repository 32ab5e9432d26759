// One of the twenty services, as its client knows it. The client learns nothing from the cluster: it tries every machine.

import { on, once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { poolDirectory } from "../../../../src/features/datasets/options/data.ts";
import { initPid } from "../../rig/power.ts";
import type { Machine } from "../../rig/rig.ts";
import { type Protocol, startWriter, type Writer } from "../availability/writer.ts";
import { findMachine } from "../rivals/system.ts";

export const PERIOD_MS = 500;
const FIRST_PORT = 9000;
const SILENCE_LIMIT_MS = 10_000;
const CONNECT_LIMIT_MS = 2_000;

export interface Ack {
  readonly id: number;
  readonly host: string;
  /** Changes whenever the service starts. */
  readonly process: string;
  /** The size of the file after this record. */
  readonly size: number;
  readonly sentMs: number;
  readonly atMs: number;
}

export interface Store {
  readonly unit: string;
  /** Its subvolume in the pool. */
  readonly dataset: string;
  /** Its directory, as the service sees it. The subvolume has it under the same path. */
  readonly directory: string;
  readonly writer: Writer;
  /** By ID. Whoever has judged a loss deletes it here, so that it counts once. */
  readonly acks: Map<number, Ack>;
  /** The machine that acknowledged the latest write. */
  home(): Machine;
}

const nameOf = (index: number): string => `store${index + 1}`;
export const unitOf = (index: number): string => `${nameOf(index)}.service`;

/** Without an interval, the cluster's applies. */
export const unitText = (index: number, interval: string | undefined, revision: number): string => `[Service]
StateDirectory=${nameOf(index)}
Environment=REVISION=${revision}
ExecStart=/usr/bin/perl %t/flotilla-files/%n/store.pl /var/lib/${nameOf(index)} ${FIRST_PORT + index}
[X-Flotilla]
File=store.pl
Data=/var/lib/${nameOf(index)}
DataStandby=yes
${interval === undefined ? "" : `DataInterval=${interval}`}
`;

/** A path of the machine, as the host sees it. Reading it there costs the machine no processor time. */
export const rootOf = ({ directory }: Machine): string => `/proc/${initPid(directory)}/root`;

export const readRecords = (machine: Machine, directory: string): string =>
  readFileSync(`${rootOf(machine)}${directory}/records`, "utf8");

export function openStore(index: number, machines: readonly Machine[]): Store {
  const acks = new Map<number, Ack>();
  const directory = `/var/lib/${nameOf(index)}`;

  const protocol: Protocol = {
    open: async (host) => {
      const socket = connect({ host, port: FIRST_PORT + index, noDelay: true, timeout: CONNECT_LIMIT_MS });
      socket.on("timeout", () => socket.destroy(new Error("the service is silent")));
      await once(socket, "connect");
      return socket.setTimeout(SILENCE_LIMIT_MS);
    },
    write: async (socket, id) => {
      const [host, sentMs] = [socket.remoteAddress ?? "", Date.now()];
      const answers = on(socket, "data", { close: ["close"] });
      socket.write(`${id}\n`);

      for await (const [answer] of answers) {
        const [process, size] = String(answer).split(" ");
        acks.set(id, { id, host, process, size: Number(size), sentMs, atMs: Date.now() });
        return process;
      }

      throw new Error("the service has closed the connection");
    },
    read: async ({ remoteAddress = "" }) =>
      readRecords(findMachine(machines, remoteAddress), directory).replaceAll("\n", ","),
  };

  const addresses = machines.map(({ address }) => address);
  const writer = startWriter(addresses, protocol, PERIOD_MS);
  const unit = unitOf(index);

  return {
    unit,
    dataset: `${poolDirectory}/${unit}`,
    directory,
    writer,
    acks,
    home: () => findMachine(machines, writer.host() ?? "none"),
  };
}
