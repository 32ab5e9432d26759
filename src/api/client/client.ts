import type { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import type * as contract from "../contract/contract.ts";
import { dryRunInParts, inParts, unitsInParts } from "../contract/parts.ts";
import type { Of } from "../contract/words.ts";
import { type Call, type ClientOptions, createSender } from "./sender.ts";
import { readCluster, type WatchedCluster } from "./watched-cluster.ts";

type Contract = typeof contract;
type Schema<Name extends keyof Contract> = Extract<Contract[Name], z.ZodType>;
/** What the contract's schema with this name describes. */
type Sent<Name extends keyof Contract> = z.input<Schema<Name>>;
type Answer<Name extends keyof Contract> = Of<Schema<Name>>;

interface UnitsQuery {
  /** Left out: every unit of the cluster. */
  readonly names?: readonly string[];
  readonly text?: boolean;
  /** Answer when something changed after this revision, or after `waitSeconds`. */
  readonly after?: number | undefined;
  readonly waitSeconds?: number;
}
interface JournalQuery {
  readonly units: readonly string[];
  /** The id of one of their machines; left out: the first unit's. */
  readonly machine?: string;
  readonly lines: number;
  readonly output: string;
  readonly follow: boolean;
}

/** A trial runs the device's program five times, for up to 20 s each. */
const fenceTrialMs = 100_000;
/** Package managers take their time to say whether a machine needs a reboot. */
const needMs = 60_000;
/** The leader derives, checks and stores many units in small portions, between its other work. */
const heldMsFor = (units: readonly unknown[]): number => 100 * (units.length - 1);
/** Node refuses request heads beyond 16 KiB. For longer lists of names the client asks for all units, and selects them itself. */
const maxNamesChars = 8 * 1024;

/** The ways to ask the server. */
type Calls = ReturnType<typeof createCalls>;

function createCalls(options: ClientOptions) {
  const { send, stream: open } = createSender(options);
  /** Checks only that the answer is JSON: the server has this version or a newer one. */
  async function ask<Name extends keyof Contract>(call: Call): Promise<Answer<Name>> {
    const text = await send(call);
    try {
      return JSON.parse(text);
    } catch (cause) {
      const hint = "check that --endpoint points to a flotillad";
      throw new FlotillaError("answer-malformed", "the response is not valid JSON", { hint, cause });
    }
  }
  const get = <Name extends keyof Contract>(path: string, heldMs = 0) =>
    ask<Name>({ method: "GET", path, heldMs });
  const post = <Name extends keyof Contract>(path: string, body: unknown, heldMs = 0) =>
    ask<Name>({ method: "POST", path, body, heldMs });
  const remove = <Name extends keyof Contract>(path: string) => ask<Name>({ method: "DELETE", path });
  /** Passes the answer to `write` as it arrives; resolves at its end. */
  const stream = (path: string, write: (chunk: string) => void): Promise<void> =>
    open({ method: "GET", path, onChunk: write });
  const { onStale } = options;
  const stale = onStale && 1;
  const reportAge = <Aged extends { readonly stale?: contract.Stale | undefined }>(answer: Aged): Aged => {
    if (answer.stale) onStale?.(answer.stale);
    return answer;
  };
  return { get, post, remove, stream, open, send, stale, reportAge };
}

/** The cluster's API. */
export type Client = ReturnType<typeof createClient>;

/**
 * Does not connect yet: the first request does. Every method rejects with a FlotillaError. A change is applied once, however often
 * it is sent.
 */
export function createClient(options: ClientOptions) {
  const calls = createCalls(options);
  return { ...aboutUnits(calls), ...aboutReleases(calls), ...aboutData(calls), ...aboutCluster(calls) };
}

const aboutUnits = ({ get, post, stream, stale, reportAge }: Calls) => {
  const forNames = async (path: string, request: { readonly names: readonly string[] }) => {
    let answer: Answer<"revisionAnswer"> = { revision: 0 };
    for (const names of inParts(request.names, (name) => name.length))
      answer = await post<"revisionAnswer">(path, { ...request, names });
    return answer;
  };
  return {
    units: async ({ names, text, after, waitSeconds }: UnitsQuery = {}): Promise<Answer<"unitsAnswer">> => {
      const list = names?.join(",");
      const path = withQuery("/v1/units", {
        names: list !== undefined && list.length <= maxNamesChars ? list : undefined,
        text: text ? 1 : undefined,
        after,
        wait: waitSeconds,
        stale,
      });
      const answer = reportAge(await get<"unitsAnswer">(path, (waitSeconds ?? 0) * 1000));
      if (names === undefined) return answer;
      const wanted = new Set(names);
      return { ...answer, units: answer.units.filter((unit) => wanted.has(unit.name)) };
    },
    submit: async (request: Sent<"submitRequest">): Promise<Answer<"submitAnswer">> => {
      const answers: Answer<"submitAnswer">[] = [];
      for (const units of unitsInParts(request.units)) {
        const answer = await post<"submitAnswer">("/v1/units", { ...request, units }, heldMsFor(units));
        answers.push(answer);
        if (answer.units.some(({ outcome }) => outcome === "differs")) break;
      }
      const revision = answers.at(-1)?.revision ?? 0;
      return { revision, units: answers.flatMap(({ units }) => units) };
    },
    /** What a submit of these units would do. Rejects if it would be refused. */
    check: async (request: Sent<"checkRequest">): Promise<Answer<"checkAnswer">> => {
      const answers: Answer<"checkAnswer">[] = [];
      for (const units of unitsInParts(request.units))
        answers.push(await post<"checkAnswer">("/v1/units/check", { units }, heldMsFor(units)));
      return { revision: answers.at(-1)?.revision ?? 0, units: answers.flatMap(({ units }) => units) };
    },
    /** The warnings that these requests would draw. Rejects if one of them would be refused. */
    dryRun: async (request: contract.DryRunRequest): Promise<Omit<Answer<"dryRunAnswer">, "revision">> => {
      const answers: Answer<"dryRunAnswer">[] = [];
      for (const part of dryRunInParts(request))
        answers.push(await post<"dryRunAnswer">("/v1/dry-run", part, heldMsFor(part.units)));
      return {
        units: answers.flatMap(({ units }) => units),
        missingArtifacts: answers.flatMap(({ missingArtifacts }) => missingArtifacts),
      };
    },
    /** Asks the machines what is not there as the cluster has left it. */
    drift: () => get<"driftAnswer">("/v1/drift"),
    /** Has the files of these units pushed again where others are. */
    repair: (request: Sent<"repairRequest">) => post<"driftAnswer">("/v1/drift", request),
    desire: (request: Sent<"desireRequest">) => forNames("/v1/desired", request),
    /** Restarts launched units on their machines. */
    restart: (request: Sent<"restartRequest">) => forNames("/v1/restart", request),
    destroy: (request: Sent<"destroyRequest">) => forNames("/v1/destroy", request),
    /** Has podman on a machine generate services from Quadlet files. */
    quadlet: (request: Sent<"quadletRequest">) => post<"quadletAnswer">("/v1/quadlet", request),
    move: (request: Sent<"moveRequest">) => post<"moveAnswer">("/v1/move", request),
    rebalance: (max: number, acceptDataLoss = false) =>
      get<"rebalanceAnswer">(
        withQuery("/v1/rebalance", { max, acceptDataLoss: acceptDataLoss ? 1 : undefined }),
      ),
    backup: (request: Sent<"backupRequest">) =>
      post<"backupAnswer">("/v1/backups", request, 1000 * (request.limitS ?? 600)),
    restoreInto: (request: Sent<"restoreIntoRequest">) =>
      post<"restoreIntoAnswer">("/v1/backups/into", request, 1000 * (request.limitS ?? 600)),
    /** The machines that a unit was on. */
    history: (name: string) => get<"historyAnswer">(at`/v1/units/${name}/history`),
    /** The contents that a unit ran with; `isWithText`: with the unit files. */
    revisions: (name: string, isWithText = false) =>
      get<"revisionsAnswer">(
        withQuery(at`/v1/units/${name}/revisions`, { text: isWithText ? 1 : undefined }),
      ),
    rollback: (request: Sent<"rollbackRequest">) => post<"rollbackAnswer">("/v1/rollback", request),
    /** Why a unit is where it is, and why not elsewhere. */
    why: (name: string) => get<"whyAnswer">(at`/v1/units/${name}/why`),
    volumes: () => get<"volumesAnswer">("/v1/volumes"),
    /** Releases a volume because a person says that its owner is dead. */
    releaseVolume: (name: string, request: Sent<"releaseVolumeRequest">) =>
      post<"revisionAnswer">(at`/v1/volumes/${name}/release`, request),
    status: (name: string) => post<"statusAnswer">("/v1/status", { name }),
    journal: ({ units, follow, ...query }: JournalQuery, write: (chunk: string) => void) =>
      stream(withQuery("/v1/journal", { unit: units.join(","), ...query, follow: follow ? 1 : 0 }), write),
  };
};

/** After the last piece of an artifact, its machine verifies the whole file. */
const checksumMs = 600_000;

const aboutReleases = ({ get, post, remove, open }: Calls) => ({
  rollouts: () => get<"rolloutsAnswer">("/v1/rollouts"),
  roll: (request: Sent<"rolloutRequest">) => post<"rolloutAnswer">("/v1/rollouts", request),
  cancelRollout: (name: string) => remove<"revisionAnswer">(at`/v1/rollouts/${name}`),
  deliver: async (request: Sent<"deliveryRequest">): Promise<Answer<"deliveryAnswer">> => {
    const answers: Answer<"deliveryAnswer">[] = [];
    for (const units of unitsInParts(request.units))
      answers.push(await post<"deliveryAnswer">("/v1/artifacts", { units }));
    return { artifacts: answers.flatMap(({ artifacts }) => artifacts) };
  },
  upload: (hash: string, query: { machine: string; size: number; offset: number }, piece: Buffer) =>
    post<"emptyAnswer">(withQuery(at`/v1/artifacts/${hash}`, query), piece, checksumMs),
  download: (hash: string, write: (piece: Buffer) => void) =>
    open({
      ...{ method: "GET", path: at`/v1/artifacts/${hash}`, isBinary: true },
      onChunk: (chunk) => write(Buffer.from(chunk, "latin1")),
    }),
});

/** Machines may need this long to measure or delete large directories. */
const directoriesMs = 600_000;
const checkpointMs = 60_000;

const aboutData = ({ get, post, remove }: Calls) => ({
  datasets: (name?: string) => get<"datasetsAnswer">(withQuery("/v1/datasets", { name }), directoriesMs),
  switchover: (name: string, request: Sent<"switchoverRequest">) =>
    post<"switchoverAnswer">(at`/v1/replica-sets/${name}/switchover`, request, checkpointMs),
  acceptDataLoss: (name: string) => post<"revisionAnswer">(at`/v1/datasets/${name}/accept-loss`, {}),
  upgradeData: (name: string, request: Sent<"upgradeDataRequest">) =>
    post<"revisionAnswer">(at`/v1/datasets/${name}/upgrade`, request, directoriesMs),
  forgetDataset: (name: string) => remove<"revisionAnswer">(at`/v1/datasets/${name}`),
  deleteData: (name: string, request: Sent<"deleteDataRequest">) =>
    post<"revisionAnswer">(at`/v1/datasets/${name}/delete-directory`, request, directoriesMs),
});

const aboutCluster = ({ get, post, remove, stream, send, stale, reportAge }: Calls) => ({
  version: () => get<"versionAnswer">("/v1/version"),
  /** What the loss of each machine would do, or of one. */
  ready: (machine: string | undefined, look: boolean) =>
    get<"readyAnswer">(withQuery("/v1/ready", { machine, look: Number(look) })),
  machines: async () => reportAge(await get<"machinesAnswer">(withQuery("/v1/machines", { stale }))),
  probe: (request: Sent<"probeRequest">) => post<"probeAnswer">("/v1/machines/probe", request),
  enrol: (request: Sent<"enrolRequest">) => post<"enrolAnswer">("/v1/machines", request),
  adoptMachine: (id: string, request: Sent<"adoptRequest">) =>
    post<"revisionAnswer">(at`/v1/machines/${id}/adopt`, request),
  drain: (id: string, request: Sent<"drainRequest">) =>
    post<"drainAnswer">(at`/v1/machines/${id}/drain`, request),
  reboots: () => get<"rebootsAnswer">("/v1/reboots"),
  /** Which machines would be rebooted; without `machines` all, with `needed` only those that say that they need it. */
  rebootPlan: (machines: readonly string[] | undefined, needed: boolean) =>
    get<"rebootPlanAnswer">(
      withQuery("/v1/reboots/plan", { machines: machines?.join(","), needed: Number(needed) }),
      needMs,
    ),
  reboot: (request: Sent<"rebootRequest">) => post<"revisionAnswer">("/v1/reboots", request),
  cancelReboots: () => remove<"revisionAnswer">("/v1/reboots"),
  removeMachine: (id: string) => remove<"revisionAnswer">(at`/v1/machines/${id}`),
  setFence: (id: string, request: Sent<"fenceRequest">) =>
    post<"fenceAnswer">(at`/v1/machines/${id}/fence`, request),
  testFence: (id: string, request: Sent<"fenceTrialRequest">) =>
    post<"fenceTrialAnswer">(at`/v1/machines/${id}/test-fence`, request, fenceTrialMs),
  confirmDead: (id: string, request: Sent<"confirmDeadRequest">) =>
    post<"revisionAnswer">(at`/v1/machines/${id}/confirm-dead`, request),
  tokens: () => get<"tokensAnswer">("/v1/tokens"),
  createToken: (request: Sent<"tokenRequest">) => post<"revisionAnswer">("/v1/tokens", request),
  revokeToken: (name: string) => remove<"revisionAnswer">(at`/v1/tokens/${name}`),
  members: () => get<"membersAnswer">("/v1/members"),
  /** Adds a learner, which gets its vote once it has caught up. */
  addMember: async (request: Sent<"memberRequest">): Promise<void> =>
    void (await post<"emptyAnswer">("/v1/members", request)),
  /** `isRevoked`: its certificate and its SSH key are revoked, too. */
  removeMember: (id: string, isRevoked = false) =>
    remove<"emptyAnswer">(withQuery(at`/v1/members/${id}`, { revoke: isRevoked ? 1 : undefined })),
  /** Makes it the leader. */
  transferLeadership: (id: string) => post<"emptyAnswer">(at`/v1/members/${id}/lead`, {}),
  events: () => get<"eventsAnswer">("/v1/events"),
  /** The events after this id, as they happen. */
  followEvents: (after: string | undefined, write: (chunk: string) => void) =>
    stream(withQuery("/v1/events/stream", { after }), write),
  /** Calls `show` with the whole cluster, and again after each change of it; resolves when the stream ends. */
  watch: (show: (cluster: WatchedCluster) => void) => stream("/v1/watch", readCluster(show)),
  /** The whole state, in the format that `decodeBackup` reads. */
  snapshot: () => send({ method: "GET", path: "/v1/snapshot" }),
  restore: () => get<"restoreAnswer">("/v1/restore"),
  maintenance: () => get<"maintenanceAnswer">("/v1/maintenance"),
  beginMaintenance: (durationMs: number) => post<"maintenanceAnswer">("/v1/maintenance", { durationMs }),
  endMaintenance: () => remove<"maintenanceAnswer">("/v1/maintenance"),
  lease: () => get<"leaseAnswer">("/v1/lease"),
  setLease: (request: Sent<"leaseRequest">) => post<"leaseAnswer">("/v1/lease", request),
});

/** A path with names in it, which are escaped. */
const at = (parts: TemplateStringsArray, ...names: readonly string[]): string =>
  String.raw({ raw: parts }, ...names.map((name) => encodeURIComponent(name)));

function withQuery(path: string, query: Readonly<Record<string, string | number | undefined>>): string {
  const given = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value !== undefined) given.set(name, String(value));
  return given.size === 0 ? path : `${path}?${given}`;
}
