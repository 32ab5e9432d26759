// Sends Raft's messages to one other member. It uses two connections, so that a large entry or a snapshot cannot delay
// a heartbeat.

import { type ConnectionOptions, keepConnection } from "./connection.ts";
import { type Message, MessageType } from "./engine.ts";
import { encodeMessage } from "./message.ts";
import { sizeOf } from "./storage.ts";

/** The connections to another member, in one direction. That member has its own connections back. */
export interface Peer {
  readonly address: string;
  /** False when the message was dropped. */
  send(message: Message): boolean;
  close(): void;
}

export interface PeerOptions extends ConnectionOptions {
  readonly onSnapshotSent: (id: string, isSent: boolean) => void;
}

const { MsgApp, MsgSnap, MsgTimeoutNow } = MessageType;

/** The order to take over must not overtake the commit that makes its receiver a voter. */
const logTypes: ReadonlySet<MessageType> = new Set([MsgApp, MsgSnap, MsgTimeoutNow]);
const SMALL_BYTES_MAX = 16 << 10;

const isLarge = ({ type, entries }: Message): boolean =>
  type === MsgSnap || entries.reduce((bytes, entry) => bytes + sizeOf(entry), 0) > SMALL_BYTES_MAX;

/** Sends the log on one connection, and heartbeats, votes and answers on another (raft.md, rule 9). */
export function createPeer(options: PeerOptions): Peer {
  const { hello, address, onSnapshotSent } = options;

  /** The position of the last message on `forLog`, if that had large entries. */
  let lastPosition: string | undefined;
  const urgent = keepConnection(options);

  const forLog = keepConnection({
    ...options,
    hello: { ...hello, isForLog: true },
    onConnected: () => {
      lastPosition = undefined;
    },
  });

  const sendLog = (message: Message): void => {
    const { type, term, index } = message;
    const position = type === MsgApp && isLarge(message) ? `${term} ${index}` : undefined;

    // The engine repeats a probe after each answered heartbeat. The copies would fill a slow link.
    if (position !== undefined && position === lastPosition && forLog.isBusy()) return;

    lastPosition = position;
    forLog.send(
      encodeMessage(message),
      type === MsgSnap ? (error) => onSnapshotSent(hello.to, !error) : undefined,
    );
  };

  return {
    address,
    send: (message) => {
      if (logTypes.has(message.type) && forLog.canSend()) sendLog(message);
      else if (!isLarge(message) && urgent.canSend()) urgent.send(encodeMessage(message));
      else return false;

      return true;
    },
    close: () => {
      urgent.close();
      forLog.close();
    },
  };
}
