import { type Announcement, announce } from "../../../src/core/raft/announcement.ts";
import { type Message, MessageType } from "../../../src/core/raft/engine.ts";
import { decodeMessage, encodeMessage } from "../../../src/core/raft/message.ts";
import type { Transport, TransportHandler } from "../../../src/core/raft/transport.ts";
import type { Clock } from "../../../src/util/clock.ts";
import type { Life } from "./clock.ts";
import { type Cuts, createCuts } from "./cuts.ts";

interface Station {
  readonly life: Life;
  readonly handler: TransportHandler;
  readonly announced: Announcement;
}

export interface NetworkFaults {
  loss: number;
  duplication: number;
  /** Chance that a message takes up to `lateMs` instead of a few milliseconds. */
  lateness: number;
  lateMs: number;
  /** The round trip between any two hosts, including machines. */
  roundTripMs: number;
}

/** A network that loses, repeats, delays and reorders, and can be cut between any two members in either direction. */
export interface SimulatedNetwork {
  readonly faults: NetworkFaults;
  /** The transport of one process. */
  attach(id: string, life: Life, announced?: Announcement): Transport;
  /** Carries something else than Raft's messages to another process: it may be lost and late, and never comes twice. */
  carry(from: string, to: string, arrive: () => void): void;
  cut(from: string, to: string): void;
  heal(): void;
  /** The connections on which `id` speaks end, as when its process dies. */
  hangUp(id: string): void;
  messages(): number;
}

export function createSimulatedNetwork(
  clock: Clock,
  random: () => number,
  cuts: Cuts = createCuts(clock),
): SimulatedNetwork {
  const faults: NetworkFaults = { loss: 0, duplication: 0, lateness: 0, lateMs: 500, roundTripMs: 0 };
  const stations = new Map<string, Station>();
  let count = 0;

  const travelMs = () => {
    const isLate = random() < faults.lateness;
    return faults.roundTripMs / 2 + 0.2 + random() * (isLate ? faults.lateMs : 5);
  };

  const deliver = (text: string, sender: Station) => {
    const message = decodeMessage(text);
    const receiver = stations.get(message.to);
    const isCut = cuts.has(message.from, message.to);
    const isSnapshot = message.type === MessageType.MsgSnap;

    if (isSnapshot) sender.life.happen(() => sender.handler.snapshotSent(message.to, !isCut && !!receiver));
    if (isCut || !receiver) {
      sender.life.happen(() => sender.handler.unreachable(message.to));
      return;
    }

    receiver.life.happen(() => {
      receiver.handler.greeted(message.from, sender.announced);
      if (receiver.handler.receive(message)) return;
      clock.after(1, () => sender.life.happen(() => sender.handler.removed()));
    });
  };

  const send = (message: Message, sender: Station) => {
    count++;
    const text = encodeMessage(message);
    const copies = random() < faults.loss ? 0 : random() < faults.duplication ? 2 : 1;

    if (copies === 0 && message.type === MessageType.MsgSnap) {
      clock.after(5, () => sender.life.happen(() => sender.handler.snapshotSent(message.to, random() < 0.5)));
    }

    for (let copy = 0; copy < copies; copy++) {
      clock.after(travelMs(), () => deliver(text, sender));
    }
  };

  return {
    faults,
    carry: (from, to, arrive) => {
      if (random() < faults.loss) return;

      clock.after(travelMs(), () => {
        if (!cuts.has(from, to)) stations.get(to)?.life.happen(arrive);
      });
    },
    attach: (id, life, announced = announce()) => {
      let sender: Station | undefined;
      return {
        open: async (handler) => {
          sender = { life, handler, announced };
          stations.set(id, sender);
        },
        setPeers: () => {},
        send: (message) => sender && send(message, sender),
        close: async () => {
          if (stations.get(id) === sender) stations.delete(id);
        },
      };
    },
    cut: cuts.cut,
    heal: cuts.heal,
    hangUp: (id) => {
      for (const [to, { life, handler }] of stations) {
        if (to !== id && !cuts.has(id, to)) {
          clock.after(0.2 + random() * 5, () => life.happen(() => handler.gone(id)));
        }
      }
    },
    messages: () => count,
  };
}
