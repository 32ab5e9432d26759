import { Agent, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import type { Option } from "./unit-file.ts";

export interface Unit {
  readonly name: string;
  readonly currentState?: string;
  readonly desiredState?: string;
  readonly machineID?: string;
  readonly options?: readonly Partial<Option>[];
}

export interface UnitState {
  readonly name: string;
  readonly hash: string;
  readonly machineID: string;
  readonly systemdLoadState: string;
  readonly systemdActiveState: string;
  readonly systemdSubState: string;
}

export interface Machine {
  readonly id: string;
  readonly primaryIP: string;
  readonly metadata?: Readonly<Record<string, string>>;
}

/** An answer that fleetctl takes for an error, in its words. */
export class Refusal extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(`googleapi: Error ${status}: ${message}`);
    this.status = status;
  }
}

/** fleetctl's requests, as it sends them to a unix socket: the host is a word, and a unit is named by a whole URL. */
export class Api {
  readonly #socketPath: string;
  // As many idle connections as Go keeps. Unlike fleetctl's, they outlive a command, so they must expire before the member closes
  // them: that news is slow to pass the tunnel.
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 2, timeout: 2_000 });

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  units = () => this.#list<Unit>("units", "units");
  states = () => this.#list<UnitState>("state", "states");
  machines = () => this.#list<Machine>("machines", "machines");

  async unit(name: string): Promise<Unit | undefined> {
    try {
      return (await this.#send("GET", unitUrl(name))) as Unit;
    } catch (error) {
      if (error instanceof Refusal && error.status === 404) return undefined;
      throw error;
    }
  }

  /** Fields that are empty are left out, and so is the value of an empty option. */
  set = (unit: Unit) => this.#send("PUT", unitUrl(unit.name), unit);
  destroy = (name: string) => this.#send("DELETE", unitUrl(name));

  end(): void {
    this.#agent.destroy();
  }

  async #list<Item>(resource: string, key: string): Promise<Item[]> {
    const items: Item[] = [];
    for (let token = ""; ;) {
      const query = new URLSearchParams({ alt: "json", ...(token === "" ? {} : { nextPageToken: token }) });
      const page = (await this.#send("GET", `/fleet/v1/${resource}?${query}`)) as Record<string, unknown>;
      items.push(...((page[key] ?? []) as Item[]));
      if (typeof page["nextPageToken"] !== "string") return items;

      token = page["nextPageToken"];
    }
  }

  async #send(method: string, path: string, body?: unknown): Promise<unknown> {
    const content = body === undefined ? "" : `${JSON.stringify(body)}\n`;
    const headers = {
      Host: "domain-sock",
      "User-Agent": "google-api-go-client/0.5",
      "Accept-Encoding": "gzip",
      ...(content === ""
        ? {}
        : { "Content-Type": "application/json", "Content-Length": Buffer.byteLength(content) }),
    };

    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { socketPath: this.#socketPath, agent: this.#agent, method, path, headers };
      request(options, resolve).on("error", reject).end(content);
    });

    const said = await text(answer);
    const status = answer.statusCode ?? 0;
    if (status < 200 || status > 299) throw new Refusal(status, messageIn(said));

    return said === "" ? undefined : JSON.parse(said);
  }
}

const unitUrl = (name: string): string =>
  `http://domain-sock/fleet/v1/units/${encodeURIComponent(name)}?alt=json`;

function messageIn(body: string): string {
  try {
    return (JSON.parse(body) as { error: { message: string } }).error.message;
  } catch {
    return body;
  }
}
