// `flotillactl ui` sends the page's requests with a token: the user's own, or a short-lived one that it renews with the
// user's credentials. Those must not undo a revocation, so this file also finds out when the token is gone.

import { once } from "node:events";
import { createClient, hasLeader } from "../../api/client/client.ts";
import { createEventReader } from "../../api/client/event-reader.ts";
import type { EventView } from "../../api/contract/member.ts";
import type { TokenView } from "../../api/contract/token.ts";
import { every, sleep } from "../../util/clock.ts";
import { describeError, FlotillaError, hasCode } from "../../util/error.ts";
import { createSecret } from "../commands/token.ts";
import { debug, tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";

/** The lifetime of the page's token, and how long before expiry it is replaced, in milliseconds. */
const TOKEN_MS = 60 * 60_000;
const RENEW_MS = 10 * 60_000;

export interface PageToken {
  readonly name: string;
  readonly secret: string;
  readonly endsMs: number;
}

export interface PageAccess {
  /** The secret for a request. With `mayLackLeader` it is undefined if a token is due, and no leader can create one. */
  secret(mayLackLeader: boolean): Promise<string | undefined>;
  /** The temporary token that is to be revoked in the end. */
  last(): PageToken | undefined;
  /** Resolves with the reason when the token is gone, and without one after Ctrl-C. */
  untilLost(): Promise<FlotillaError | undefined>;
}

/** `role` is that of the temporary token. */
export async function openAccess(session: Session, role: TokenView["role"]): Promise<PageAccess> {
  const { client, clock, connection } = session;
  const lost = new AbortController();
  const over = AbortSignal.any([session.signal, lost.signal]);
  let known: PageToken | undefined;
  let renewal: Promise<PageToken> | undefined;

  const lose = (message: string): void => {
    const hint = "run flotillactl ui again for a new session";
    lost.abort(new FlotillaError("token-revoked", message, { hint }));
  };

  const loseToken = ({ name }: PageToken): void => lose(`the web UI's token ${name} has been revoked`);

  /** A renewal removes the former token itself. */
  const noteGone = (token: PageToken): void => {
    if (token !== known || renewal) return;

    known = undefined;
    loseToken(token);
  };

  /** Any member knows its tokens without a leader, and tells one that has expired from one that is gone. */
  const expectUnrevoked = async (token: PageToken): Promise<void> => {
    await hasLeader(createClient({ ...connection, token: token.secret })).catch((error) => {
      if (hasCode(error, "token-unknown")) noteGone(token);
      else if (!hasCode(error, "token-expired")) throw error;
    });
    lost.signal.throwIfAborted();
  };

  const renew = async (): Promise<PageToken> => {
    const former = known;
    known = await createToken(session, role);

    // The cluster has removed an expired token by itself.
    if (former && former.endsMs > clock.wall()) {
      await client.call("DELETE /v1/tokens/:name", { path: { name: former.name } }).catch((error) => {
        if (!hasCode(error, "token-not-found")) throw error;
        loseToken(former);
      });
    }

    lost.signal.throwIfAborted();
    return known;
  };

  const isFresh = (): boolean => known !== undefined && known.endsMs - clock.wall() > RENEW_MS;

  const secret: PageAccess["secret"] = async (mayLackLeader) => {
    lost.signal.throwIfAborted();
    if (connection.token !== undefined) return connection.token;
    if (isFresh()) return known?.secret;

    if (known) await expectUnrevoked(known);
    if (mayLackLeader && !(await hasLeader(client))) return undefined;

    // Another request may have renewed or lost it meanwhile.
    lost.signal.throwIfAborted();
    if (isFresh()) return known?.secret;

    renewal ??= renew().finally(() => (renewal = undefined));
    return (await renewal).secret;
  };

  /** The stream begins with the whole history, so a revocation is also found after an interruption. */
  const watchEvents = async (): Promise<void> => {
    while (!over.aborted) {
      const reader = createEventReader();
      const take = (chunk: string): void => {
        for (const { data } of reader.read(chunk)) {
          const { kind, message }: EventView = JSON.parse(data);
          if (known && kind === "token-revoked" && message.includes(known.name)) noteGone(known);
        }
      };

      try {
        await client.stream("GET /v1/events/stream", take, { query: { after: "0.0" } });
      } catch (error) {
        if (hasCode(error, "token-unknown", "token-expired", "forbidden")) {
          lose(`the cluster refuses the token of --token-file: ${error.message}`);
        }

        debug(`cannot follow the events: ${describeError(error)}`);
      }

      if (!over.aborted) await sleep(clock, 1_000);
    }
  };

  // A new token takes a moment to reach every member, so it is created now if that is possible.
  const prepare = () =>
    secret(true).catch((error) => tell(`Warning: cannot create a token yet: ${describeError(error)}`));
  if (connection.token === undefined && (await hasLeader(client))) await prepare();

  return {
    secret,
    last: () => known,
    untilLost: async () => {
      // The cluster removes an expired token of this command, which would look like a revocation.
      const stop = every(clock, RENEW_MS / 2, prepare);
      void watchEvents();

      if (!over.aborted) await once(over, "abort");
      stop();
      return lost.signal.reason;
    },
  };
}

async function createToken({ client, clock }: Session, role: TokenView["role"]): Promise<PageToken> {
  const { secret, sha256 } = await createSecret();
  const name = `ui-${sha256.slice(0, 8)}`;
  const endsMs = clock.wall() + TOKEN_MS;

  await client.call("POST /v1/tokens", {
    body: { name, role, sha256, expires: new Date(endsMs).toISOString() },
  });
  return { name, secret, endsMs };
}
