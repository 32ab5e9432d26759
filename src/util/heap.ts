// A member is idle most of the time, and should then be small. This file tells V8 when to save memory, and when to save time.

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** More than the 32 MB of new buffers after which V8 frees them cheaply. */
const HEADROOM_BYTES = 80 * 2 ** 20;
const QUIET_MS = 5_000;

/** So many operations on machines within a second are a burst. */
const BURST_OPERATIONS = 100;

let isKeptSmall = false;
let timer: NodeJS.Timeout | undefined;
let second = { startMs: 0, operations: 0 };
let collect: (() => void) | undefined;

/** V8 otherwise lets garbage grow to several times the live heap. On the command line, a Node without this flag would not start. */
export function keepHeapSmall(): void {
  isKeptSmall = true;
  setFlagsFromString("--optimize-for-size");
}

/**
 * Lets the heap grow until the calls cease. Its limit is otherwise only a few megabytes away, and buffers count against it, so V8
 * would mark the whole heap all the time. That took half of a leader's processor time in a transfer, and a quarter in a mass start.
 */
export function expectGarbage(): void {
  if (timer) return void timer.refresh();

  const percent = Math.ceil((100 * HEADROOM_BYTES) / getHeapStatistics().used_heap_size);
  setFlagsFromString(`--heap-growing-percent=${percent}`);
  setFlagsFromString("--no-optimize-for-size");

  timer = setTimeout(() => {
    timer = undefined;
    setFlagsFromString("--heap-growing-percent=0");
    if (isKeptSmall) keepHeapSmall();
  }, QUIET_MS).unref();
}

/** Counts an operation on a machine's files or units, and expects garbage during a burst of them. */
export function countOperation(): void {
  const nowMs = performance.now();
  if (nowMs - second.startMs > 1_000) second = { startMs: nowMs, operations: 0 };
  if (++second.operations === BURST_OPERATIONS) expectGarbage();
}

/** Takes some tens of milliseconds. */
export function collectGarbage(): void {
  setFlagsFromString("--expose-gc");
  collect ??= runInNewContext("gc") as () => void;
  collect();
}
