// Without a leader, or without an answer from any member, the page knows only what was true earlier. This file says what
// has stopped answering, and what to do.

import type { VNode } from "preact";
import type { AnswerOf } from "../api/client/client.ts";
import { noQuorum } from "../api/contract/member-problems.ts";
import { callMachine } from "../api/contract/problem.ts";
import { clockTime } from "../api/contract/words.ts";
import { hostOf } from "../core/raft/address.ts";
import type { ViewContext } from "./actions.ts";
import { polled, waitingWords } from "./dialog.ts";
import { type Children, h, section, state } from "./pieces.ts";

/** Undefined while the page is current. */
export function describeSilence({ live, nowMs }: ViewContext): string | undefined {
  if (live.isCurrent || live.state === "first" || live.state === "refused") return undefined;

  const since = (atMs: number): string => (atMs > 0 ? ` since ${clockTime(atMs, nowMs)}` : "");
  return live.state === "lost"
    ? `No answer from the cluster${since(live.heardMs)}`
    : `No leader${since(live.ledMs)}`;
}

export const silenceSection = (context: ViewContext): VNode =>
  section(
    "The state of all units is unknown",
    null,
    context.live.state === "lost" ? withoutAnswer(context) : withoutLeader(context),
  );

function withoutAnswer({ live: { cluster, problem } }: ViewContext): Children {
  // A member's own page cannot send requests to another origin.
  const isDirect = location.protocol === "https:";
  const links = [...cluster.machines.values()]
    .filter(({ member }) => member)
    .map((machine) => {
      const host = machine.publicAddress ?? machine.address;
      const href = `https://${host.includes(":") ? `[${host}]` : host}:${location.port}/`;
      return [" ", h("a", { href }, callMachine(machine))];
    });

  return [
    h(
      "p",
      {},
      isDirect
        ? ["This member may be down or unreachable. Try another:", links]
        : "The members may be down or unreachable, or flotillactl ui may have ended.",
    ),
    h("p", {}, "The page keeps trying. Placements are the last known ones."),
    h("p", { class: "soft" }, problem),
  ];
}

function withoutLeader(context: ViewContext): Children {
  const machines = [...context.live.cluster.machines.values()];
  const peers = polled<AnswerOf<"GET /v1/peers">>(context, "/v1/peers");

  // `cluster status` makes this request, and prints its error.
  const advice = polled(context, "/v1/members");

  const line = (peer: AnswerOf<"GET /v1/peers">["members"][number]): VNode => {
    const machine = machines.find(({ address }) => address === hostOf(peer));
    const name = `Member ${machine ? callMachine(machine) : peer.id}`;
    return h(
      "li",
      { key: peer.id },
      peer.isReachable ? state("resting", `${name} answers`) : state("trouble", `${name} is down or cut off`),
    );
  };

  return [
    peers.kind === "here" ? h("ul", {}, peers.value.members.map(line)) : waitingWords(peers),
    h("p", {}, `${noQuorum.summary}: ${noQuorum.detail}.`),
    advice.kind === "failed" && h("p", { class: "soft" }, advice.problem),
  ];
}
