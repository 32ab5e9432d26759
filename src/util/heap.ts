import { getHeapStatistics, setFlagsFromString } from "node:v8";

/** More than the 32 MB of new buffers after which V8 frees them cheaply. */
const HEADROOM_BYTES = 80 * 2 ** 20;
const QUIET_MS = 5_000;

let timer: NodeJS.Timeout | undefined;

/**
 * Call this for each chunk of a large transfer. V8 counts buffers against the limit of the heap, which is only a few megabytes
 * above a small heap, so it would mark the whole heap all the time. That took half of a leader's processor time in a transfer.
 */
export function expectManyBuffers(): void {
  if (timer) return void timer.refresh();

  const percent = Math.ceil((100 * HEADROOM_BYTES) / getHeapStatistics().used_heap_size);
  setFlagsFromString(`--heap-growing-percent=${percent}`);

  timer = setTimeout(() => {
    timer = undefined;
    setFlagsFromString("--heap-growing-percent=0");
  }, QUIET_MS).unref();
}
