// Members call each other's API, above all to forward a client's request to the leader. This file makes those calls,
// over connections that they share.

import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import * as https from "node:https";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { Credentials } from "../../core/raft/connection.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import { FlotillaError } from "../../util/error.ts";
import { forwardedHeader } from "./caller.ts";

/** Another member's API, and the credentials for it. */
export interface MemberCall {
  readonly to: { readonly host: string; readonly port: number };
  readonly credentials: Credentials;
  readonly agent: https.Agent;
}

const PROBE_LIMIT_MS = 1_500;

/** Whether the API of the member with this address accepts a connection. */
export function reaches(address: string): Promise<boolean> {
  const socket = connect({ ...apiOf(address), signal: AbortSignal.timeout(PROBE_LIMIT_MS) });
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

/** The API of a member that the others reach at `host:port`. */
export function apiOf(address: string): MemberCall["to"] {
  const colon = address.lastIndexOf(":");
  return {
    host: address.slice(0, colon).replace(/^\[|\]$/g, ""),
    port: Number(address.slice(colon + 1)) + 1,
  };
}

/** Finds how to call a member; undefined: it is this one, or not known. */
export type FindMember = (member: string | undefined) => MemberCall | undefined;

/** Keeps connections to members. The cluster's CA identifies them, not their addresses. */
export const createMemberAgent = (): https.Agent =>
  // Node 24.24 reuses no connection whose checkServerIdentity comes only from the request.
  new https.Agent({ keepAlive: true, checkServerIdentity: () => undefined, minVersion: "TLSv1.3" });

/** All calls of members share their connections. */
export function createMemberFinder(
  consensus: Pick<Consensus, "id" | "members">,
  credentials: Credentials | undefined,
): FindMember {
  const agent = createMemberAgent();
  return (member) => {
    const address = consensus.members().find(({ id }) => id === member)?.address;
    if (!credentials || member === consensus.id || address === undefined) return undefined;
    return { to: apiOf(address), credentials, agent };
  };
}

/** A request to pass on. Its body is read completely, so that it can be sent again. */
interface Forwarding extends MemberCall {
  /** The sender's role: see forwardedRoleOf. */
  readonly role: string;
  readonly request: IncomingMessage;
  readonly body: Buffer;
  readonly response: ServerResponse;
  /** Aborted when the member at `to` no longer leads, as far as this one knows. */
  readonly signal: AbortSignal;
}

/** Passes a request to the leader, and the answer back; false: there was no answer. */
export function forwardRequest(forwarding: Forwarding): Promise<boolean> {
  const { to, credentials, agent, request, body, response, role, signal } = forwarding;
  return new Promise((resolve) => {
    const { method, url, headers } = request;
    const onward = https.request({
      ...to,
      ...credentials,
      agent,
      signal,
      method,
      path: url,
      headers: { ...headers, [forwardedHeader]: role },
    });

    onward.on("response", (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      answer.pipe(response);
      answer.on("error", () => response.destroy());
      resolve(true);
    });

    onward.on("error", () => resolve(response.headersSent));
    response.on("close", () => onward.destroy());
    onward.end(body);
  });
}

/** Passes on the answer of another member as it comes. Resolves at its end, and rejects if there is no good one. */
export function streamMember(
  { to, credentials, agent, path }: MemberCall & { readonly path: string },
  write: (chunk: string) => void,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const request = https.get({ ...to, ...credentials, agent, signal, path });
    request.on("error", reject);

    request.on("response", (response) => {
      if (response.statusCode !== 200) {
        response.resume();
        return reject(refusedBy(to.host, path, response));
      }

      response.setEncoding("utf8").on("data", write).on("end", resolve).on("error", reject);
    });
  });
}

/** The JSON answer of another member. Rejects after `limitMs`. */
export function askMember(call: MemberCall & { readonly path: string }, limitMs: number): Promise<unknown> {
  return ask(call, AbortSignal.timeout(limitMs));
}

function ask(call: MemberCall & { readonly path: string }, signal: AbortSignal): Promise<unknown> {
  const { to, credentials, agent, path } = call;
  return new Promise((resolve, reject) => {
    const request = https.get({ ...to, ...credentials, agent, signal, path });

    // A kept connection may belong to an earlier boot of that member.
    request.on("error", (error: NodeJS.ErrnoException) =>
      request.reusedSocket && error.code === "ECONNRESET" ? resolve(ask(call, signal)) : reject(error),
    );

    request.on("response", (response) => {
      if (response.statusCode === 200) text(response).then(JSON.parse).then(resolve).catch(reject);
      else response.resume().on("end", () => reject(refusedBy(to.host, path, response)));
    });
  });
}

const refusedBy = (host: string, path: string, { statusCode }: IncomingMessage): FlotillaError =>
  new FlotillaError("member-refused", `request for ${path.split("?")[0]} failed with status ${statusCode}`, {
    at: host,
  });
