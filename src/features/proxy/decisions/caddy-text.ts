// The facts that only Caddy's configuration and its log contain.

import { isIP } from "node:net";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Unit } from "../../../core/unit/unit.ts";

/** No unit option has this address: users give Caddy's `bind` among the template's `directives`, which become standard input. */
const boundAddressOf = ({ text }: Unit): string | undefined =>
  /^StandardInputText=\s*bind\s+(?!unix\/)(\S+)/m.exec(text)?.[1]?.replace(/[[\]]/g, "");

/** Where the leader reaches a proxy. Undefined if it is bound to an address that only its own machine can use. */
export function listeningAddress(proxy: Unit, machine: MachineRecord): string | undefined {
  const bound = boundAddressOf(proxy);
  if (bound === undefined || bound === "0.0.0.0" || bound === "::") return machine.address;
  return isIP(bound) === 0 || /^(127\.|::1$)/.test(bound) ? undefined : bound;
}

const REASON_LENGTH_MAX = 400;

/** The last error about a host's certificate in Caddy's log. That of its second public CA usually hides the cause. */
export function issuanceError(log: string, host: string): string | undefined {
  const lines = log
    .split("\n")
    .filter((line) => line.includes(`"identifier":"${host}"`) || line.includes(`[${host}]`));

  // "No solvers" only says that a challenge has failed before.
  const line = lines.findLast((one) => !/zerossl|no solvers available/.test(one)) ?? lines.at(-1);
  return /"(?:error|detail)":"((?:[^"\\]|\\.)*)"/
    .exec(line ?? "")?.[1]
    ?.replace(/^(\[\S+\] |Obtain: |Renew: )+|\\(?=")|\p{Cc}/gu, "")
    .replace(/(?<=acme-challenge\/)[\w-]+/g, "...")
    .slice(0, REASON_LENGTH_MAX);
}
