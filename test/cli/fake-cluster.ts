import "../features.ts";
import * as assert from "node:assert";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import * as http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { idempotencyKey, type MachineRef } from "../../src/api/contract/common.ts";
import * as fencing from "../../src/api/contract/machine.ts";
import {
  drainRequest,
  enrolRequest,
  type MachineView,
  probeRequest,
} from "../../src/api/contract/machine.ts";
import type { EventView } from "../../src/api/contract/member.ts";
import {
  type DesiredState,
  desireRequest,
  destroyRequest,
  journalQuery,
  moveRequest,
  type Reason,
  restartRequest,
  type StatusAnswer,
  type SubmitAnswer,
  type SubmitRequest,
  statusRequest,
  submitRequest,
  type UnitView,
  unitsQuery,
} from "../../src/api/contract/unit.ts";
import { parseUnitWith } from "../../src/core/unit/unit.ts";
import { checkRequest } from "../../src/features/apply/routes/hooks.ts";
import { type RebootsAnswer, rebootPlanQuery, rebootRequest } from "../../src/features/maintenance/routes.ts";
import { rollbackRequest } from "../../src/features/rollouts/routes/hooks.ts";
import { releaseVolumeRequest } from "../../src/features/volumes/routes/hooks.ts";
import { FlotillaError } from "../../src/util/error.ts";
import { volumes } from "../features/volumes/commands/volumes.ts";
import { past, pastOf, returnOf, revisionsOf } from "./past.ts";

/** What this cluster does with a unit that is wanted: systemd's words after the start, or reasons against it. */
export interface Behaviour {
  readonly states?: readonly (readonly [active: string, sub: string])[];
  readonly reasons?: readonly Reason[];
  readonly pending?: string;
  readonly health?: UnitView["health"];
}

type Unit = { -readonly [Key in keyof UnitView]: UnitView[Key] };
type Answer = { status: number; body: unknown };

const stepMs = 20;

export const machines: readonly MachineView[] = [1, 2, 3].map((number) => ({
  id: `f1ee${number}000000000000000000000000000`.slice(0, 31) + number,
  address: `172.21.8.1${number}`,
  port: 22,
  user: "root",
  metadata: { host: `m${number}`, disk: "ssd" },
  status: "ready",
  statusReason: null,
  bootId: null,
  fingerprint: `SHA256:key-of-m${number}`,
  member: `m${number}.1234`,
  role: number === 1 ? "leader" : number === 2 ? "member" : null,
  units: number - 1,
  isExclusiveCapable: true,
  clockRatePpm: 1_500,
  fence: null,
  takeoverInMs: null,
  drain: null,
  capacity: { memoryBytes: 8 * 1024 ** 3, cpus: 4 },
  reserved: { memoryBytes: number === 1 ? 512 * 1024 ** 2 : 0, cpuMilli: number === 1 ? 500 : 0 },
}));

const refer = ({ id, address, name }: MachineRef): MachineRef => ({
  ...{ id, address },
  ...(name ? { name } : {}),
});

const refuse = (status: number, code: string, message: string): Answer => ({
  status,
  body: { error: { code, message } },
});

/** The machines write in turn. */
const entry = (host: number, number: number, units: string) =>
  JSON.stringify({
    __REALTIME_TIMESTAMP: String(1_795_206_000_000_000 + (number * 3 + host) * 1_000_000),
    ...{ _HOSTNAME: `m${host + 1}`, SYSLOG_IDENTIFIER: "sh", _PID: "42" },
    MESSAGE: `line ${number} of ${units}`,
  });

/** The API of a cluster that lives in this process: no machines, but the states that they would report. */
export class FakeCluster {
  readonly units = new Map<string, Unit>();
  readonly requests: { method: string; path: string; key: string | undefined }[] = [];
  /** Each request with its body. */
  readonly calls: string[] = [];
  /** A test's own answers, by method and path. An error becomes a refusal. */
  readonly routes = new Map<string, (query: Record<string, string>) => unknown>();
  readonly behaviours = new Map<string, Behaviour>();
  /** Answers of the next requests, instead of what they ask for. */
  readonly outages: (Answer | "hang-up")[] = [];
  /** A path whose requests get no answer at all. */
  isDeafTo = "";
  machines = [...machines];
  endpoint = "";
  #revision = 1;
  #reboots: Omit<RebootsAnswer, "revision"> | object = { turn: null, round: null, waitsFor: null };
  #returns: EventView[] = [];
  #placed = 0;
  #wakers = new Set<() => void>();
  #timers = new Set<NodeJS.Timeout>();
  #server = http.createServer((request, response) => void this.#serve(request, response));
  #directory = "";

  static async start(): Promise<FakeCluster> {
    const cluster = new FakeCluster();
    cluster.#directory = await mkdtemp(join(tmpdir(), "flotilla-api-"));

    const path = join(cluster.#directory, "flotilla.sock");
    cluster.endpoint = `unix://${path}`;
    cluster.#server.listen(path);
    await once(cluster.#server, "listening");

    return cluster;
  }

  async stop(): Promise<void> {
    for (const timer of this.#timers) clearTimeout(timer);

    // The timer of an abandoned long poll would keep the process alive.
    for (const wake of this.#wakers) wake();
    this.#server.close();
    this.#server.closeAllConnections();
    await rm(this.#directory, { recursive: true });
  }

  change(): number {
    this.#revision++;
    for (const wake of this.#wakers) wake();
    return this.#revision;
  }

  /** A unit that was submitted before. */
  add(name: string, text: string): void {
    this.#submit({ units: [{ name, text }] });
  }

  async #serve(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "/", "http://flotilla");
    let text = "";
    for await (const chunk of request) text += chunk;

    const key = request.headers["idempotency-key"];
    this.requests.push({ method: request.method ?? "", path: url.pathname, key: key?.toString() });
    if (request.method !== "GET") idempotencyKey.parse(key);

    const outage = this.outages.shift();
    if (url.pathname === this.isDeafTo) return;
    if (outage === "hang-up") return void request.socket.destroy();

    const body: unknown = text === "" ? undefined : JSON.parse(text);
    const answer = outage ?? (await this.#answer(`${request.method} ${url.pathname}`, url, body));
    response.writeHead(answer.status);
    response.end(typeof answer.body === "string" ? answer.body : JSON.stringify(answer.body));
  }

  async #answer(route: string, url: URL, body: unknown): Promise<Answer> {
    const query = Object.fromEntries(url.searchParams);
    this.calls.push(`${route} ${JSON.stringify(body ?? query)}`);

    const own = await this.routes.get(route)?.(query);
    if (own instanceof FlotillaError) return refuse(502, own.code, own.message);
    if (own !== undefined) return { status: 200, body: own };

    switch (route) {
      case "GET /v1/units":
        return { status: 200, body: await this.#list(unitsQuery.parse(query)) };
      case "POST /v1/units":
        return { status: 200, body: this.#submit(submitRequest.parse(body)) };
      case "POST /v1/units/check": {
        const units = checkRequest.parse(body).units.map(({ name, text }) => {
          const known = this.units.get(name);
          const outcome = !known ? "created" : known.text === text ? "unchanged" : "replaced";
          return { name, outcome };
        });

        return { status: 200, body: { revision: this.#revision, units } };
      }
      case "GET /v1/drift": {
        const [machine] = this.machines.map(refer);
        const found = { kind: "masked", message: "it is masked, and cannot start" };
        const drifts = this.units.has("shop.service") ? [{ unit: "shop.service", machine, ...found }] : [];
        return { status: 200, body: { revision: this.#revision, drifts, unreached: [] } };
      }
      case "POST /v1/desired": {
        const { names, desired, stop } = desireRequest.parse(body);
        for (const name of names) this.#desire(name, desired, stop);
        return { status: 200, body: { revision: this.change() } };
      }
      case "POST /v1/rollback": {
        const { units } = rollbackRequest.parse(body);
        const texts = units.map(({ name, to }) => {
          const { revisions } = revisionsOf(name, this.units.get(name) ?? {}, this.#revision);
          return { name, text: revisions.find(({ number }) => number === to)?.text ?? "" };
        });

        const { revision } = this.#submit({ units: texts, replace: true });
        return { status: 200, body: { revision, units: units.map(({ name }) => ({ name, number: 4 })) } };
      }
      case "POST /v1/move": {
        const { name, machine } = moveRequest.parse(body);
        return this.#move(name, machine);
      }
      case "POST /v1/restart": {
        const { names } = restartRequest.parse(body);
        for (const name of names) this.#restart(name);
        return { status: 200, body: { revision: this.change() } };
      }
      case "GET /v1/rebalance": {
        const unit = [...this.units.values()].find(({ machine }) => machine !== null);
        const [from, to] = [unit?.machine, this.machines.find(({ id }) => id !== unit?.machine?.id)!];
        const reason = `3 units are on ${from?.address}, and 0 on ${to.address}`;
        const move = { units: [unit?.name], from, to: { id: to.id, address: to.address }, reason };

        return { status: 200, body: { revision: this.#revision, moves: unit ? [move] : [] } };
      }
      case "GET /v1/reboots/plan": {
        const { machines, needed } = rebootPlanQuery.parse(query);
        const ids = machines?.split(",") ?? this.machines.map(({ id }) => id);
        const [first, second] = this.machines.map(refer);
        const planned = ids.filter((id) => !needed || id === first?.id);

        return {
          status: 200,
          body: {
            ...{ revision: this.#revision, obstacle: null },
            machines: planned.map((id) => ({
              machine: this.machines.map(refer).find((machine) => machine.id === id),
              need: needed ? "the distribution asks for it (linux-image-6.1.0-32-amd64)" : null,
              groups: id === first?.id ? [{ units: ["db.service"], to: second, reason: null }] : [],
            })),
          },
        };
      }
      case "POST /v1/reboots": {
        const { machines } = rebootRequest.parse(body);
        const named = machines
          .flatMap((id) => this.machines.filter((machine) => machine.id === id))
          .map(refer);

        const [first, ...others] = named;
        const round = { startedAt: "2026-12-18T12:00:00.000Z", stopped: null };
        const turn = { machine: first, step: "leaving", isLock: false };
        this.#reboots = { turn, round: { ...round, left: others, done: [], isOn: true }, waitsFor: null };

        this.#later(() => {
          const isBad = others.length > 1;
          const reason =
            "after the reboot of machine f1ee1000000000000000000000000001: web.service is failed";
          const end = isBad ? { left: others, done: [first], stopped: reason } : { left: [], done: named };

          this.#reboots = { turn: null, round: { ...round, isOn: false, ...end }, waitsFor: null };
        });

        return { status: 200, body: { revision: this.change() } };
      }
      case "GET /v1/reboots":
        return { status: 200, body: { revision: this.#revision, ...this.#reboots } };
      case "DELETE /v1/reboots":
        return { status: 200, body: { revision: this.change() } };
      case "POST /v1/destroy": {
        for (const name of destroyRequest.parse(body).names) this.#destroy(name);
        return { status: 200, body: { revision: this.change() } };
      }
      case "POST /v1/status":
        return { status: 200, body: this.#status(statusRequest.parse(body).name) };
      case "GET /v1/journal": {
        const { unit, machine, lines, output } = journalQuery.parse(query);
        if (!unit.split(",").every((name) => this.units.has(name))) {
          return refuse(404, "unit-not-found", `unit ${unit} does not exist`);
        }

        const host = this.machines.findIndex(({ id }) => id === machine);
        const line = (number: number) => (output === "json" ? entry(host, number, unit) : `line ${number}`);
        return {
          status: 200,
          body: Array.from({ length: lines }, (_, number) => `${line(number)}\n`).join(""),
        };
      }
      case "GET /v1/machines": {
        // None is reached when it is removed.
        const gone = machines.filter(({ id }) => !this.machines.some((one) => one.id === id));
        const leftBehind = gone.map(({ id, address }) => ({ id, address, units: ["web.service"] }));
        return { status: 200, body: { revision: this.#revision, machines: this.machines, leftBehind } };
      }
      case "POST /v1/machines/probe": {
        probeRequest.parse(body);
        return {
          status: 200,
          body: { hostKey: "ssh-ed25519 AAAA", fingerprint: "SHA256:abc", machineId: null },
        };
      }
      case "POST /v1/machines": {
        const { address } = enrolRequest.parse(body);
        assert.ok(address);
        return { status: 200, body: { revision: this.change(), id: "f1ee4000000000000000000000000004" } };
      }
      case "GET /v1/members":
        return {
          status: 200,
          body: {
            members: [
              ...[
                {
                  id: "m1",
                  address: "172.21.8.11:7443",
                  role: "leader",
                  isVoter: true,
                  status: "up",
                  lag: 0,
                  ...{ version: "0.1.0", format: 2, certificateEnds: "2099-12-31T00:00:00.000Z" },
                },
              ],
            ],
          },
        };
      case "GET /v1/rollouts":
        return { status: 200, body: { revision: this.#revision, rollouts: [] } };
      case "GET /v1/pull-policy":
        return { status: 200, body: { policy: "always" } };
      case "POST /v1/applies":
        return { status: 200, body: { rival: null } };
      case "POST /v1/dry-run":
        return { status: 200, body: { units: [], missingArtifacts: [] } };
      case "POST /v1/restore-points":
        return { status: 200, body: { datasets: [] } };
      case "GET /v1/volumes":
        return { status: 200, body: { revision: this.#revision, volumes } };
      case "POST /v1/volumes/vol-1/release":
        releaseVolumeRequest.parse(body);
        return { status: 200, body: { revision: this.change() } };
      case "GET /v1/events":
        return { status: 200, body: { events: [...past, ...this.#returns] } };
      case "GET /v1/version":
        return {
          status: 200,
          body: {
            ...{ version: "0.1.0", cluster: "c1", member: "m1", role: "leader", leader: "m1", term: 3 },
            ...{ formats: { min: 1, max: 2, inForce: 2 }, certificateEnds: "2099-12-31T00:00:00.000Z" },
          },
        };
    }

    if (route.includes(" /v1/applies/")) return { status: 200, body: { migrations: [] } };

    const unit = /^GET \/v1\/units\/(.+)\/history$/.exec(route)?.[1];
    if (unit !== undefined) return { status: 200, body: pastOf(decodeURIComponent(unit), this.#revision) };

    const known = /^GET \/v1\/units\/(.+)\/revisions$/.exec(route)?.[1];
    if (known !== undefined) {
      return { status: 200, body: revisionsOf(known, this.units.get(known) ?? {}, this.#revision) };
    }

    const [, id = "", verb] = /^POST \/v1\/machines\/(.+)\/([a-z-]+)$/.exec(route) ?? [];
    if (verb !== undefined) return this.#treat(id, verb, body);

    const removed = /^DELETE \/v1\/machines\/(.+)$/.exec(route)?.[1];
    if (removed === undefined) return refuse(404, "not-found", `no ${route}`);

    this.#later(() => (this.machines = this.machines.filter(({ id }) => id !== removed)));
    return { status: 200, body: { revision: this.change() } };
  }

  /** The second machine is off, and its device works; the first one's belongs to another machine. */
  #treat(id: string, verb: string, body: unknown): Answer {
    const [first, second] = this.machines;
    switch (verb) {
      case "fence": {
        const { device } = fencing.fenceRequest.parse(body);
        const fence = device && { ...device, secrets: Object.keys(device.secrets) };
        this.machines = this.machines.map((machine) => (machine.id === id ? { ...machine, fence } : machine));
        return { status: 200, body: { revision: this.change(), isChange: true } };
      }
      case "test-fence": {
        const { off } = fencing.fenceTestRequest.parse(body);
        const steps = off ? ["status: on", "off: done", "status: off", "on: done", "status: on"] : [];
        const problem = id === first?.id ? "fence_ipmilan: its status is off (2), not on: Status: OFF" : null;
        return { status: 200, body: { member: "m1", steps: problem === null ? steps : [], problem } };
      }
      case "drain": {
        const { isDrained } = drainRequest.parse(body);
        const stuck = [
          { unit: "db.service", reason: "db.service stays where it is\n  m3: MachineID=: it wants m2" },
        ];

        const drain = !isDrained ? null : { left: 1, moving: null, stuck: id === second?.id ? stuck : [] };

        const set = (drain: MachineView["drain"]) =>
          (this.machines = this.machines.map((machine) =>
            machine.id === id ? { ...machine, drain } : machine,
          ));

        set(drain);
        if (drain && id !== second?.id) this.#later(() => void set({ left: 0, moving: null, stuck: [] }));
        return { status: 200, body: { revision: this.change() } };
      }
      case "confirm-dead":
        fencing.confirmDeadRequest.parse(body);
        if (id !== second?.id) return refuse(400, "machine-alive", "m1 gets an answer from it");
        return { status: 200, body: { revision: this.change() } };
      default:
        return refuse(404, "not-found", `no ${verb}`);
    }
  }

  async #list({ names, text, after, wait }: ReturnType<typeof unitsQuery.parse>): Promise<unknown> {
    if (after !== undefined && after >= this.#revision) {
      await new Promise<void>((resolve) => {
        const wake = () => {
          clearTimeout(timer);
          this.#wakers.delete(wake);
          resolve();
        };

        const timer = setTimeout(wake, (wait ?? 0) * 1000);
        this.#wakers.add(wake);
      });
    }

    const units = [...this.units.values()].filter(({ name }) => names?.includes(name) ?? true);
    return {
      revision: this.#revision,
      units: units.map((unit) => (text ? unit : { ...unit, text: undefined })),
    };
  }

  #submit({ units, desired, replace }: SubmitRequest): SubmitAnswer {
    const outcomes = units.map(({ name, text, files, filesOf }) => {
      const known = this.units.get(name);
      const given = [...(this.units.get(filesOf ?? "")?.files ?? []), ...(files ?? known?.files ?? [])];
      const unit = parseUnitWith(
        name,
        text,
        given.map(({ kind, name, text = "" }) => ({ kind, name, text })),
      );

      if (known?.current === "launched" && known.hash !== unit.hash && replace) {
        const { text: formerText, hash: formerHash } = known;
        Object.assign(known, { text, hash: unit.hash, description: unit.description, trial: true });
        this.#restart(name);

        this.#later(() => {
          delete known.trial;
          if (!text.includes("/bin/false")) return;

          const reason = `${name} failed on ${known.machine?.address}: systemd reports load=loaded, active=failed, sub=failed`;
          Object.assign(known, { text: formerText, hash: formerHash, undone: { hash: unit.hash, reason } });
          this.#restart(name);
        }, 20);

        return { name, outcome: "replaced", warnings: [] } as const;
      }

      if (known === undefined || (known.hash !== unit.hash && replace)) {
        this.units.set(name, {
          name,
          text,
          hash: unit.hash,
          ...(unit.attachments.length > 0 ? { files: [...unit.attachments] } : {}),
          description: unit.description,
          type: unit.type,
          isGlobal: unit.fleet.isGlobal,
          isTemplate: unit.isTemplate,
          isExclusive: false,
          desired: known?.desired ?? "inactive",
          current: unit.fleet.isGlobal ? null : "inactive",
          machine: null,
          movingTo: null,
          observed: [],
          reasons: [],
          health: null,
          rests: null,
          pending: null,
          isDestroyed: false,
        });

        return { name, outcome: known === undefined ? "created" : "replaced", warnings: [] } as const;
      }

      if (replace && known.text !== text) {
        known.text = text;
        return { name, outcome: "replaced", warnings: [] } as const;
      }

      return { name, outcome: known.hash === unit.hash ? "unchanged" : "differs", warnings: [] } as const;
    });

    if (desired !== undefined) for (const { name } of units) this.#desire(name, desired);
    return { revision: this.change(), units: outcomes };
  }

  #desire(name: string, desired: DesiredState, isStop = false): void {
    const unit = this.units.get(name);
    if (unit === undefined) return;

    delete unit.undone;
    if (unit.desired === desired && unit.current === desired && !isStop) return;

    unit.desired = desired;
    const { reasons = [], pending = null, health = null, states } = this.behaviours.get(name) ?? {};
    unit.health = health;
    unit.reasons = desired === "inactive" ? [] : reasons;
    unit.pending = pending;
    if (unit.reasons.length > 0 || pending !== null) return;

    this.#later(() => {
      const running = unit.type === "mount" ? "mounted" : "running";
      if (desired === "inactive") {
        Object.assign(unit, { machine: null, observed: [], current: unit.isGlobal ? null : "inactive" });
        return;
      }

      const mine = unit.isGlobal ? this.machines : [unit.machine ?? this.#nextMachine()];
      if (!unit.isGlobal) Object.assign(unit, { machine: mine[0], current: desired });

      const wanted = desired === "launched" ? (states ?? [["active", running]]) : [["inactive", "dead"]];
      for (const [index, [active, sub]] of wanted.entries()) {
        this.#later(() => this.#observe(unit, mine, active ?? "", sub ?? ""), index);
      }
    });
  }

  /** Units whose behaviour has reasons come back. */
  #move(name: string, to: string | undefined): Answer {
    const unit = this.units.get(name);
    if (!unit?.machine) return refuse(400, "unit-not-placed", `${name} is on no machine`);

    const home = unit.machine;
    const found = this.machines.find(({ id }) => (to ? id === to : id !== home.id)) ?? this.machines[0]!;
    const target = refer(found);
    const isThere = target.id === home.id;

    if (!isThere) {
      unit.movingTo = target;
      const end = this.behaviours.has(name) ? home : target;
      if (end === home) this.#returns.push(returnOf(name, target.id, home.id));
      this.#later(() => Object.assign(unit, { machine: end, movingTo: null }));
      this.#later(() => this.#observe(unit, [end], "active", "running"));
    }

    return { status: 200, body: { revision: this.change(), machine: target, units: isThere ? [] : [name] } };
  }

  #nextMachine(): MachineRef {
    return refer(this.machines[this.#placed++ % this.machines.length]!);
  }

  #observe(unit: Unit, on: readonly MachineRef[], active: string, sub: string): void {
    unit.observed = on.map((machine) => ({ machine: refer(machine), load: "loaded", active, sub }));
  }

  /** What runs goes on for a moment, as it does on a machine. */
  #restart(name: string): void {
    const unit = this.units.get(name);
    if (unit === undefined) return;

    const before = unit.observed;
    unit.observed = before.map((on) => ({ ...on, start: "due" }));

    this.#later(
      () => (unit.observed = before.map((on) => ({ ...on, start: "under-way", active: "deactivating" }))),
      10,
    );

    this.#later(() => {
      const { states } = this.behaviours.get(name) ?? {};
      const isBroken = unit.text?.includes("/bin/false") === true;
      const [active, sub] = states?.at(-1) ?? (isBroken ? ["failed", "failed"] : ["active", "running"]);

      this.#observe(
        unit,
        before.map(({ machine }) => machine),
        active,
        sub,
      );
    }, 12);
  }

  #destroy(name: string): void {
    const unit = this.units.get(name);
    if (unit === undefined) return;

    unit.isDestroyed = true;
    this.#later(() => this.units.delete(name));
  }

  #status(name: string): StatusAnswer {
    const unit = this.units.get(name);
    const outputs = (unit?.observed ?? []).map(({ machine, active, sub }) => ({
      machine,
      exitCode: active === "active" ? 0 : 3,
      stdout: `${active === "active" ? "●" : "○"} ${name} - ${unit?.description}\n     Active: ${active} (${sub})\n`,
    }));

    return { outputs };
  }

  #later(run: () => void, steps = 1): void {
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      run();
      this.change();
    }, steps * stepMs);

    this.#timers.add(timer);
  }
}
