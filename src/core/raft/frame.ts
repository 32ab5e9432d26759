// TCP carries bytes and not messages, so each message between members is preceded by its length.

import { cutFrames } from "../../util/cut-frames.ts";
import { FlotillaError } from "../../util/error.ts";

const headerBytes = 4;

/** No frame is longer: a snapshot of the whole state must fit. */
export const maxFrameBytes = 256 << 20;

/** `text` with its length (u32) before it. */
export function encodeFrame(text: string): Buffer {
  const length = Buffer.byteLength(text);
  if (length > maxFrameBytes) {
    throw new FlotillaError(
      "frame-too-large",
      `a message of ${length} bytes exceeds the limit of ${maxFrameBytes} bytes`,
    );
  }

  const frame = Buffer.allocUnsafe(headerBytes + length);
  frame.writeUInt32BE(length, 0);
  frame.write(text, headerBytes);
  return frame;
}

/** Calls `onFrame` for each whole frame of the bytes that arrive; throws when one is longer than `limit()`. */
export const createFrameReader = (
  onFrame: (text: string) => void,
  limit: () => number,
): ((bytes: Buffer) => void) =>
  cutFrames(
    (bytes) => {
      if (bytes.length < headerBytes) return undefined;

      const length = bytes.readUInt32BE(0);
      if (length <= limit()) return headerBytes + length;
      throw new FlotillaError("frame-too-large", `a peer announced an oversized frame of ${length} bytes`);
    },
    (frame) => onFrame(frame.toString("utf8", headerBytes)),
  );
