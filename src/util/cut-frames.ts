/**
 * Splits a byte stream into frames, and calls `onFrame` for each. `lengthOf` returns the length of the first frame, or
 * undefined if it needs more bytes to tell. Its errors reach the caller.
 */
export function cutFrames(
  lengthOf: (bytes: Buffer) => number | undefined,
  onFrame: (frame: Buffer) => void,
): (chunk: Buffer) => void {
  let chunks: Buffer[] = [];
  let available = 0;
  let needed = 0;

  return (chunk) => {
    chunks.push(chunk);
    available += chunk.length;

    // Chunks are joined only when a frame can be complete, so a long frame costs no more than its length.
    if (available < needed) return;

    let rest = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    for (;;) {
      needed = lengthOf(rest) ?? rest.length + 1;
      if (rest.length < needed) break;

      onFrame(rest.subarray(0, needed));
      rest = rest.subarray(needed);
    }

    chunks = [rest];
    available = rest.length;
  };
}
