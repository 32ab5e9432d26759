// Two applies that change the same units at once could leave a mixture of both. The client therefore asks the leader
// for admission, waits for its turn, and renews the admission while it works. ../decisions/admission.ts has the
// leader's rules.

import { setMaxListeners } from "node:events";
import { hostname } from "node:os";
import { resolve } from "node:path";
import { type Client, createClient } from "../../../api/client/client.ts";
import { follow } from "../../../cli/follow.ts";
import { debug, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";

const POLL_MS = 500;

/** Also the time limit of a renewal, so that a dead member is left before the leader gives up on the client. */
const RENEWAL_MS = 3_000;

export interface AdmissionRequest {
  readonly directory: string;
  readonly units: readonly string[];
  readonly isTakingOver: boolean;
  readonly timeoutMs: number;
}

export interface Admission {
  /** Its changes wait for the jobs that they would interrupt, and are refused once the apply is superseded. */
  readonly session: Session;
  readonly hasWaited: boolean;
  /** Returns whether there were any. */
  awaitMigrations(): Promise<boolean>;
}

/** For a caller who may not change anything. */
const withoutAdmission = (session: Session): Admission => ({
  session,
  hasWaited: false,
  awaitMigrations: async () => false,
});

/** Runs `work` as the only apply of its units. @throws FlotillaError `timed-out`, `apply-superseded` */
export async function whileAdmitted<T>(
  session: Session,
  request: AdmissionRequest,
  work: (admission: Admission) => Promise<T>,
): Promise<T> {
  const id = crypto.randomUUID();
  const over = new AbortController();
  const { signal } = over;
  const end = (): void => over.abort();

  setMaxListeners(0, signal);
  session.signal.addEventListener("abort", end);

  try {
    const hasWaited = await awaitTurn(session, id, request).catch((error) =>
      hasCode(error, "forbidden") ? undefined : Promise.reject(error),
    );
    if (hasWaited === undefined) return await work(withoutAdmission(session));

    keepAlive(session, id, over);
    const retryForMs = session.connection.resumeForMs;
    const connection = { ...session.connection, signal, retryForMs, headers: { "flotilla-apply": id } };
    const client = waitingForJobs(session, createClient(connection), request.timeoutMs);

    const awaitMigrations = (): Promise<boolean> =>
      waitWhile(session, request.timeoutMs, async () => {
        const { migrations } = await client.call("POST /v1/applies/:id/renew", { path: { id } });
        return migrations.length > 0 ? `${migrations.join(", ")} to finish` : undefined;
      });

    return await work({ session: { ...session, client, connection, signal }, hasWaited, awaitMigrations });
  } catch (error) {
    throw hasCode(signal.reason, "apply-superseded") ? signal.reason : error;
  } finally {
    end();

    // This also follows Ctrl-C. If it fails, the admission expires.
    await impatientClient(session, AbortSignal.timeout(2 * RENEWAL_MS))
      .call("DELETE /v1/applies/:id", { path: { id } })
      .catch((error) => debug(`cannot end the apply: ${describeError(error)}`));
  }
}

const impatientClient = ({ connection }: Session, signal: AbortSignal): Client =>
  createClient({
    ...connection,
    signal,
    limitMs: RENEWAL_MS,
    retryForMs: RENEWAL_MS,
    resumeForMs: RENEWAL_MS,
  });

function awaitTurn(
  session: Session,
  id: string,
  { timeoutMs, ...apply }: AdmissionRequest,
): Promise<boolean> {
  const operator = `${process.env["USER"] ?? `uid ${process.getuid?.()}`}@${hostname()}`;
  const body = { ...apply, id, operator, directory: resolve(apply.directory) };
  return waitWhile(session, timeoutMs, async () => {
    const { rival } = await session.client.call("POST /v1/applies", { body });
    if (!rival) return undefined;
    return `the apply of ${rival.directory} that ${rival.operator} began at ${rival.startedAt.slice(11, 19)} UTC`;
  });
}

/** Renews the admission until `over` is aborted, and aborts it if the apply is superseded. */
function keepAlive(session: Session, id: string, over: AbortController): void {
  const client = impatientClient(session, over.signal);
  let isPending = false;
  const timer = setInterval(() => {
    if (isPending) return;

    isPending = true;
    client
      .call("POST /v1/applies/:id/renew", { path: { id } })
      .catch((error) => {
        if (hasCode(error, "apply-superseded")) over.abort(error);
        else debug(`cannot renew the apply: ${describeError(error)}`);
      })
      .finally(() => {
        isPending = false;
      });
  }, RENEWAL_MS).unref();

  over.signal.addEventListener("abort", () => clearInterval(timer));
}

/** Polls until there is no obstacle, and announces each. Returns whether there was one. */
function waitWhile(
  { clock }: Session,
  timeoutMs: number,
  findObstacle: () => Promise<string | undefined>,
): Promise<boolean> {
  let announced: string | undefined;
  return follow<boolean>(clock, { pauseMs: POLL_MS, timeoutMs }, async () => {
    const obstacle = await findObstacle();
    if (obstacle === undefined) return { result: announced !== undefined };

    if (obstacle !== announced) tell(`Waiting for ${obstacle}`);
    announced = obstacle;

    const onTimeout = (): never => {
      throw new FlotillaError("timed-out", `still waiting for ${obstacle} after ${timeoutMs / 1000} s`, {
        hint: "try again later or raise --timeout; if it hangs, apply --take-over interrupts it",
      });
    };

    return { stage: obstacle, onTimeout };
  });
}

/** A job can also begin during the apply, for example once an earlier stage has repaired its database. */
function waitingForJobs(session: Session, client: Client, timeoutMs: number): Client {
  const retry = async <T>(send: () => Promise<T>): Promise<T> => {
    let attempt = send();

    const findJob = (): Promise<string | undefined> =>
      attempt.then(
        () => undefined,
        (error) => (hasCode(error, "migration-running") ? `${error.at} to finish` : undefined),
      );

    if (await findJob()) {
      await waitWhile(session, timeoutMs, () => {
        attempt = send();
        return findJob();
      });
    }

    return attempt;
  };

  return {
    ...client,
    call: (resource, ...request) => retry(() => client.call(resource, ...request)),
    submit: (request) => retry(() => client.submit(request)),
    desire: (request) => retry(() => client.desire(request)),
    destroy: (request) => retry(() => client.destroy(request)),
  };
}
