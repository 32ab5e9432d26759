/** Bytes that parsers trip over: ends of ranges, and what separates, quotes and escapes. */
const ODD_BYTES = Buffer.from("\0\x01\x7f\x80\xff\n\r\t \"'\\%$={}[]();:,.-/#09", "latin1");

/** Lengths and counts that nothing has. */
const ODD_NUMBERS = [0, 1, 0x7fff_ffff, 0x8000_0000, 0xffff_ffff, 0x10_0000];
const BYTES_MAX = 65_536;

/** An input like those that are right, with a few things wrong. */
export function mutate(samples: readonly Buffer[], random: () => number): Buffer {
  const below = (limit: number) => Math.floor(random() * limit);
  const pick = <T>(all: ArrayLike<T>): T => all[below(all.length)] as T;
  let bytes = Buffer.from(pick(samples));

  for (let changes = 1 + below(6); changes > 0; changes--) {
    const at = below(bytes.length + 1);
    const end = Math.min(bytes.length, at + 1 + below(random() < 0.8 ? 8 : bytes.length));
    const [head, part, tail] = [bytes.subarray(0, at), bytes.subarray(at, end), bytes.subarray(end)];

    switch (below(7)) {
      case 0:
        bytes = Buffer.concat([head, Buffer.from([pick(ODD_BYTES)]), tail]);
        break;
      case 1:
        bytes = Buffer.concat([head, Buffer.from([below(256)]), bytes.subarray(at)]);
        break;
      case 2:
        bytes = Buffer.concat([head, tail]);
        break;
      case 3:
        bytes = Buffer.concat([head, ...Array(1 + below(20)).fill(part), tail]);
        break;
      case 4: {
        const other = pick(samples);
        bytes = Buffer.concat([head, other.subarray(below(other.length + 1)), tail]);
        break;
      }
      case 5:
        bytes = Buffer.from(head);
        break;
      default:
        if (at + 4 > bytes.length) break;
        if (random() < 0.5) bytes.writeUInt32LE(pick(ODD_NUMBERS), at);
        else bytes.writeUInt32BE(pick(ODD_NUMBERS), at);
    }

    if (bytes.length > BYTES_MAX) bytes = bytes.subarray(0, BYTES_MAX);
  }

  return bytes;
}
