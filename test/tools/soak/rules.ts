// The soak's verdicts, as pure functions of what clients observed.
import { describeProblem, needsAttention, type Problem } from "../../../src/api/contract/problem.ts";
import { MAX_LOSS_S } from "./setup.ts";

export const rules = ["lost_acks", "stuck", "false_reports", "two_writers"] as const;
export type Rule = (typeof rules)[number];

/** How long a report may lag behind the facts. */
export const LAG_S = 15;

export interface Violation {
  readonly rule: Rule;
  readonly message: string;
  /** The number of missing writes, or 1 for any other violation. */
  readonly count: number;
}

/** An acknowledged write. */
export interface Ack {
  readonly id: number;
  readonly atMs: number;
}

/** The loss that the operator accepted before a step. */
export type Consent =
  | { readonly kind: "none" }
  | { readonly kind: "failover" }
  | { readonly kind: "restore" | "rebuild"; readonly backupBeganMs: number };

export interface Event {
  readonly kind: string;
  readonly message: string;
}

const reportsLoss = ({ kind, message }: Event) =>
  /^(data|backup)-/.test(kind) && /\b(lacks|missing|lost|without its data|old(er)? data)\b/.test(message);

/** Why the loss of these writes, oldest first, is a violation; undefined if it was both accepted and reported. */
export function judgeLoss(missing: readonly Ack[], consent: Consent, events: readonly Event[]) {
  const [first, last] = [missing[0], missing.at(-1)];
  if (!first || !last) return undefined;

  const spanS = (last.atMs - first.atMs) / 1000;
  const loss = `${missing.length} acknowledged writes (${spanS.toFixed(1)} s) are missing`;
  if (consent.kind === "none") return `${loss} without the operator's consent`;
  if (consent.kind === "failover" && spanS > MAX_LOSS_S) return `${loss}; the limit is ${MAX_LOSS_S} s`;
  if (consent.kind !== "failover" && first.atMs < consent.backupBeganMs) {
    return `${loss}, including writes from before the backup`;
  }

  // A new cluster cannot know what the lost one had acknowledged.
  if (consent.kind === "rebuild") return undefined;
  return events.some(reportsLoss) ? undefined : `${loss}, and no event reports the loss`;
}

/** Nothing had written to the data that `unit` left behind after `cutMs`, so no notice of that failover may remain. */
export function judgeIdleNotice(findings: readonly Problem[], unit: string, cutMs: number) {
  const notice = findings.find(
    (one) => one.kind === "writes-lost" && one.unit === unit && Date.parse(one.since ?? "") >= cutMs,
  );
  return notice && `a notice of loss remains for unchanged data: ${describeProblem(notice)}`;
}

/** A connection on which a server acknowledged writes. The server was certainly running between the two instants. */
export interface Session {
  readonly host: string;
  readonly firstAckMs: number;
  /** When the last acknowledged write was sent. Its answer may have been delayed by a partition. */
  lastSentMs: number;
}

/** The number of pairs of sessions in which two machines accepted writes at the same time. */
export function countOverlaps(sessions: readonly Session[]) {
  const overlap = (a: Session, b: Session) =>
    a.host < b.host && a.firstAckMs < b.lastSentMs && b.firstAckMs < a.lastSentMs;

  return sessions.flatMap((a) => sessions.filter((b) => overlap(a, b))).length;
}

/** A request through a proxy that has ended. Its path is unique. `body` is undefined unless it was acknowledged. */
export interface WebRequest {
  readonly application: string;
  readonly path: string;
  readonly body: string | undefined;
}

/** `deliveries` has the line `APPLICATION PATH` for each request that a server has received. */
export function judgeRequests(requests: readonly WebRequest[], deliveries: readonly string[]): Violation[] {
  const receivers = new Map<string, string[]>();
  for (const [application = "", path = ""] of deliveries.map((line) => line.split(" "))) {
    receivers.set(path, [...(receivers.get(path) ?? []), application]);
  }

  const find = (rule: Rule, fault: string, isWrong: (request: WebRequest, by: string[]) => boolean) => {
    const wrong = requests.filter((request) => isWrong(request, receivers.get(request.path) ?? []));
    const message = `${wrong.length} requests ${fault}, such as ${JSON.stringify(wrong[0])}`;
    return wrong.length === 0 ? [] : [{ rule, message, count: rule === "lost_acks" ? wrong.length : 1 }];
  };

  return [
    ...find("two_writers", "were delivered more than once", (_, by) => by.length > 1),
    ...find("false_reports", "got an empty answer", ({ body }) => body === ""),
    ...find("false_reports", "reached another application", ({ application }, by) =>
      by.some((receiver) => receiver !== application),
    ),
    ...find(
      "lost_acks",
      "were acknowledged, but their application has not stored them",
      ({ application, body }, by) => body !== undefined && !by.includes(application),
    ),
  ];
}

/** Names the reports that show no fault, if any. `findings` is undefined if `cluster status` has failed. */
export function contentReports(
  readyCode: number,
  findings: readonly Problem[] | undefined,
  isCritical: boolean,
) {
  const isShown = findings?.some((each) =>
    isCritical ? each.severity === "critical" : needsAttention(each),
  );

  return [
    ...(readyCode === 0 ? ["ready exits with status 0"] : []),
    ...(isShown === false ? [`cluster status reports no ${isCritical ? "critical " : ""}problem`] : []),
  ].join(" and ");
}

export function lastLine(steps: number, violations: readonly Violation[]) {
  const total = (rule: Rule) =>
    violations.reduce((sum, each) => sum + (each.rule === rule ? each.count : 0), 0);

  return `soak: steps=${steps} ${rules.map((rule) => `${rule}=${total(rule)}`).join(" ")}`;
}
