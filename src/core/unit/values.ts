// The cluster must read a value in a unit file as systemd does. This file parses and formats the common kinds:
// booleans, lists of words, sizes, time spans, paths and ports.

import { endlessMs, isEndless } from "../lease/bound.ts";

/** A boolean as systemd writes them (parse_boolean()); undefined if it is none. */
export function parseBoolean(text: string): boolean | undefined {
  if (/^(1|yes|y|true|t|on)$/i.test(text)) return true;
  if (/^(0|no|n|false|f|off)$/i.test(text)) return false;
  return undefined;
}

/** A parser that accepts only these words. */
export const oneOf =
  <const Word extends string>(...words: readonly Word[]) =>
  (text: string): Word | undefined =>
    words.find((word) => word === text);

/** What a backslash means. `keep`: an ordinary character, as in lists of unit names. `drop`: it quotes the next one. */
export type Backslash = "keep" | "drop";

/**
 * Splits a value into words as systemd's extract_first_word() does: white space separates, and single and double quotes hold
 * words together. Undefined if a quote is not closed; systemd then ignores the line.
 */
export function splitWords(value: string, backslash: Backslash): string[] | undefined {
  // Most values need no unquoting, and a leader cannot answer its peers while it parses a long unit.
  if (!/["'\\]/.test(value)) return value.match(/[^ \t\r\n]+/g) ?? [];

  const words: string[] = [];
  let word: string | undefined;
  let quote: string | undefined;

  for (let i = 0; i < value.length; i++) {
    const character = value.charAt(i);
    if (character === "\\" && backslash === "drop") {
      if (++i === value.length) return undefined;
      word = (word ?? "") + value.charAt(i);
    } else if (character === quote) {
      quote = undefined;
    } else if (quote === undefined && (character === '"' || character === "'")) {
      quote = character;
      word ??= "";
    } else if (quote === undefined && " \t\r\n".includes(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else {
      word = (word ?? "") + character;
    }
  }

  if (word !== undefined) words.push(word);
  return quote === undefined ? words : undefined;
}

const sizeUnits = ["", "K", "M", "G", "T", "P", "E"] as const;

/** A size as systemd writes it, to the base 1024: `512M`, `1.5G`. In bytes; undefined if invalid. */
export function parseSize(text: string): number | undefined {
  const [, number, unit = ""] = /^(\d{1,15}(?:\.\d{1,6})?)([KMGTPE]?)$/.exec(text) ?? [];
  if (number === undefined) return undefined;

  const bytes = Math.round(Number(number) * 1024 ** sizeUnits.indexOf(unit as (typeof sizeUnits)[number]));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** The shortest text for a size that is at most 5 % off. */
export function formatSize(bytes: number): string {
  const power = bytes < 1 ? 0 : Math.min(Math.floor(Math.log2(bytes) / 10), sizeUnits.length - 1);
  const number = bytes / 1024 ** power;
  return `${Number(number.toFixed(number < 10 ? 1 : 0))}${sizeUnits[power]}`;
}

/** A number of cores, `0.5` or `2`, or percent of one core, as in CPUQuota=: `50%`. In thousandths of a core. */
export function parseCpu(text: string): number | undefined {
  const [, number, percent] = /^(\d{1,6}(?:\.\d{1,3})?)(%?)$/.exec(text) ?? [];
  return number === undefined ? undefined : Math.round(Number(number) * (percent ? 10 : 1000));
}

/** `1500` -> `1.5` */
export const formatCpu = (milli: number): string => String(milli / 1000);

const [SECOND, DAY] = [1_000, 86_400_000];

const unitMs: ReadonlyMap<string, number> = new Map(
  Object.entries({
    "us usec \u00b5s \u03bcs": 0.001,
    "ms msec": 1,
    "s sec second seconds": SECOND,
    "m min minute minutes": 60 * SECOND,
    "h hr hour hours": 3_600 * SECOND,
    "d day days": DAY,
    "w week weeks": 7 * DAY,
    "M month months": (365.25 * DAY) / 12,
    "y year years": 365.25 * DAY,
  }).flatMap(([names, ms]) => names.split(" ").map((name) => [name, ms] as const)),
);

/** A number with a unit, or without one if a space or the end follows. */
const systemdPart =
  /[ \t\r\n]*(\+?\d+(?:\.\d+)?|\.\d+)(?:[ \t\r\n]*([a-zM\u00b5\u03bc]+)|(?=[ \t\r\n]|$))[ \t\r\n]*/gy;

/** The syntax that stored units may rely on. It ends a number after nine digits or three decimals, and takes the rest for another one. */
const earlierPart = /(\d{1,9}(?:\.\d{1,3})?)\s*(ms|msec|s|sec|m|min|h|hr|d|day|)(?![a-z])\s*/gy;

function sumOf(part: RegExp, text: string): number | undefined {
  const parts = [...text.matchAll(part)];
  const length = parts.reduce((sum, [whole]) => sum + whole.length, 0);
  if (parts.length === 0 || length !== text.length) return undefined;

  const spans = parts.map(([, number, unit]) => Number(number) * (unitMs.get(unit || "s") ?? Number.NaN));
  const ms = Math.round(spans.reduce((sum, span) => sum + span, 0));
  return Number.isSafeInteger(ms) ? ms : undefined;
}

/** A finite time span as systemd reads it (systemd.time(7)). In milliseconds; undefined if invalid. */
export const parseSystemdSpan = (text: string): number | undefined => sumOf(systemdPart, text);

/** A time span in the syntax of `earlierPart`; undefined if invalid there. */
export const parseEarlierSpan = (text: string): number | undefined => sumOf(earlierPart, text);

/**
 * A time span such as `5`, `500ms` or `1 minute 30s`. In milliseconds; undefined if invalid. Where the two syntaxes disagree, the
 * earlier one wins, because stored units must keep their meaning.
 */
export const parseTimeSpan = (text: string): number | undefined =>
  parseEarlierSpan(text) ?? parseSystemdSpan(text);

/** For arguments in which a bare number could mean something else than seconds. */
export const parseSpanWithUnit = (text: string): number | undefined =>
  /\d\s*$/.test(text) ? undefined : parseSystemdSpan(text);

/** `7200000` -> `2 h`: whole units, the largest with at least two. */
export function formatTimeSpan(ms: number): string {
  const unit = ["d", "h", "min"].find((one) => ms >= 2 * (unitMs.get(one) ?? 0)) ?? "s";
  return `${Math.floor(ms / (unitMs.get(unit) ?? 1))} ${unit}`;
}

/** A failover delay in seconds, rounded up; undefined if it is invalid, or finite and longer than an hour. */
export function parseFailoverDelay(text: string): number | undefined {
  if (text === "infinity") return endlessMs / 1000;
  const seconds = Math.ceil((parseTimeSpan(text) ?? Number.NaN) / 1000);
  return seconds <= 3600 ? seconds : undefined;
}

/** The inverse of `parseFailoverDelay`, from milliseconds. */
export const formatFailoverDelay = (ms: number, suffix = "s"): string =>
  isEndless(ms) ? "infinity" : `${ms / 1000}${suffix}`;

/**
 * A path as systemd's path_simplify() leaves it: no repeated slashes, no `.` components, no slash at the end.
 * Undefined if it is not absolute or has a `..` component, which systemd refuses in a unit.
 */
export function normalizePath(path: string): string | undefined {
  if (!path.startsWith("/") || path.includes("\0")) return undefined;
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  return parts.includes("..") ? undefined : `/${parts.join("/")}`;
}

/** The directory that holds a normalized path; undefined for `/`. */
export function parentPath(path: string): string | undefined {
  if (path === "/") return undefined;
  return path.slice(0, path.lastIndexOf("/")) || "/";
}

export const isBelow = (path: string, directory: string): boolean =>
  path === directory || path.startsWith(directory.endsWith("/") ? directory : `${directory}/`);

/** A port of a unit, as SRV records name it. */
export interface NamedPort {
  /** As in `_redis._tcp`, without underscores. */
  readonly name: string;
  readonly protocol: "tcp" | "udp";
  readonly port: number;
}

/** `80` or `53/udp`. */
export const formatPort = ({ port, protocol }: Pick<NamedPort, "port" | "protocol">): string =>
  protocol === "udp" ? `${port}/udp` : String(port);

/** `redis:6379`, `dns:53/udp`; a name is that of a service (RFC 6335, 5.1). */
export function parsePort(text: string): NamedPort | undefined {
  const [, name = "", digits, protocol = "tcp"] =
    /^([a-z0-9](?:[a-z0-9-]{0,13}[a-z0-9])?):(\d{1,5})(?:\/(tcp|udp))?$/i.exec(text) ?? [];
  const port = Number(digits);
  if (!(port >= 1 && port <= 65_535)) return undefined;

  return { name: name.toLowerCase(), port, protocol: protocol.toLowerCase() === "udp" ? "udp" : "tcp" };
}
