/**
 * Takes bytes as they arrive, and calls `onFrame` for each whole frame. `lengthOf` gives the length of the frame with which bytes
 * begin; undefined: they are too few to tell. What it throws reaches the caller.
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
