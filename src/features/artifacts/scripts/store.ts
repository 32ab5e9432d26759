// Each machine keeps artifacts in a store on its disk, under their checksums. This file is the leader's interface to
// one such store, over SSH: it lists, receives, installs and removes artifacts. Files travel in pieces, so memory use
// does not depend on their size.

import { artifactDirectory } from "../../../core/lease/paths.ts";
import type { CommandStatus } from "../../../core/machine/ssh/stream.ts";
import { FlotillaError } from "../../../util/error.ts";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import type { Found } from "../decisions/faults.ts";
import type { Artifact } from "../options.ts";

/** An artifact on one machine. */
export interface StoredArtifact {
  /** Undefined while the file is incomplete. */
  readonly size: number | undefined;
  /** The names under which it is installed. */
  readonly names: readonly string[];
}

/** Runs a command on the machine as root. */
type RunOnMachine = (
  argv: readonly string[],
  stdin?: Buffer,
) => Promise<{ readonly exitCode: number | undefined; readonly bytes: Buffer; readonly stderr: string }>;

/** Runs commands that carry a whole file, as root. Each occupies one of the few sessions that sshd allows. */
interface Streams {
  hasRoom(): boolean;
  /** Runs the command for a piece. They take turns, so that any number of other transfers needs one session. */
  inTurn<T>(command: () => Promise<T>): Promise<T>;
  feed(argv: readonly string[], input: AsyncIterable<Buffer>): Promise<CommandStatus>;
  read(argv: readonly string[]): AsyncGenerator<Buffer, CommandStatus>;
}

/** Clients upload files in pieces, so that memory use is constant and a request can be repeated. */
export const PIECE_BYTES = 2 * 2 ** 20;

export type ArtifactStore = ReturnType<typeof openArtifactStore>;

type Words = readonly (string | number)[];

/** Every method rejects with "artifact-..." or a connection error. */
export function openArtifactStore(
  run: RunOnMachine,
  directory: string = artifactDirectory,
  streams?: Streams,
) {
  const script = shellScript("features/artifacts/scripts/store.sh", { ARTIFACT_DIRECTORY: directory });

  const argvOf = (words: Words, text = script): string[] => [
    "nice",
    "bash",
    "-c",
    withDurableWrites(text),
    "flotilla-artifacts",
    ...words.map(String),
  ];

  const call = async (words: Words, stdin?: Buffer, text = script): Promise<Buffer> => {
    const result = await run(argvOf(words, text), stdin);
    expectSuccess(result);
    return result.bytes;
  };

  const callInTurn = (words: Words, stdin?: Buffer): Promise<Buffer> =>
    streams?.inTurn(() => call(words, stdin)) ?? call(words, stdin);

  /** Writes one piece of a file of `size` bytes. After the last piece, it verifies the checksum. */
  const write = async (hash: string, size: number, offset: number, piece: Buffer): Promise<void> => {
    await callInTurn(["write", hash, offset, size], piece);
    if (offset + piece.length >= size) await callInTurn(["seal", hash, size]);
  };

  async function* read(hash: string, size: number): AsyncGenerator<Buffer> {
    if (streams?.hasRoom()) return expectSuccess(yield* streams.read(argvOf(["send", hash])));

    for (let offset = 0; offset < size; offset += PIECE_BYTES) {
      yield callInTurn(["read", hash, offset, PIECE_BYTES]);
    }
  }

  return {
    list: async (): Promise<Map<string, StoredArtifact>> => {
      const lines = (await call(["list"])).toString().matchAll(/^([\da-f]{64}) (-1|\d+)(.*)$/gm);
      return new Map(
        [...lines].map(([, hash = "", size, names = ""]) => [
          hash,
          { size: size === "-1" ? undefined : Number(size), names: names.split(" ").filter(Boolean) },
        ]),
      );
    },
    /** Yields a file of `size` bytes: as a stream if there is room for one, and otherwise with a command for each piece. */
    read: (hash: string, size: number): AsyncGenerator<Buffer> => withSize(size, read(hash, size)),
    /** Stores and verifies a file of `size` bytes, likewise. If the machine has the file already, `chunks` may be left unread. */
    receive: async (hash: string, size: number, chunks: AsyncIterable<Buffer>): Promise<void> => {
      const whole = withSize(size, chunks);
      if (streams?.hasRoom()) {
        return expectSuccess(await streams.feed(argvOf(["receive", hash, size]), whole));
      }

      for await (const [offset, piece] of inPieces(whole)) await write(hash, size, offset, piece);
    },
    write,
    install: async ({ hash, name, isArchive }: Artifact): Promise<void> =>
      void (await call(["install", hash, name, isArchive ? "archive" : "file"])),
    /** What the installed artifact has at each of the paths. */
    inspect: async ({ hash, name }: Artifact, paths: readonly string[]): Promise<Found[]> =>
      (await call(["inspect", hash, name, ...paths])).toString().split("\n", paths.length).map(parseFound),
    /** The given programs that are not installed. */
    absent: async (programs: readonly string[]): Promise<string[]> =>
      (await call(["absent", ...programs])).toString().split("\n").filter(Boolean),
    remove: async (hash: string): Promise<void> => void (await call(["remove", hash])),
    /** Runs the script of a bundle's installer, which gets the store's directory first, and reports failures as store.sh does. */
    run: async (text: string, words: readonly string[], stdin?: Buffer): Promise<string> =>
      (await call([directory, ...words], stdin, text)).toString(),
  };
}

function expectSuccess({ exitCode, stderr }: CommandStatus): void {
  if (exitCode === 0) return;

  const last = stderr.trim().split("\n").at(-1) || `exit status ${exitCode}`;
  const [, code = "artifact-failed", message = last] = /^(artifact-[a-z-]+): (.*)$/.exec(last) ?? [];
  throw new FlotillaError(code, message);
}

/** A source that ends early is an error, because the copy would otherwise restart forever. */
async function* withSize(size: number, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let length = 0;
  for await (const chunk of chunks) {
    length += chunk.length;
    yield chunk;
  }

  if (length !== size) {
    throw new FlotillaError("artifact-failed", `the source returned ${length} of ${size} bytes`);
  }
}

/** Joins small chunks, and yields each piece with its offset. An empty file has one piece. */
async function* inPieces(chunks: AsyncIterable<Buffer>): AsyncGenerator<readonly [number, Buffer]> {
  const buffered: Buffer[] = [];
  let [offset, end] = [0, 0];
  for await (const chunk of chunks) {
    buffered.push(chunk);
    end += chunk.length;
    if (end - offset < PIECE_BYTES) continue;

    yield [offset, Buffer.concat(buffered.splice(0))];
    offset = end;
  }

  if (end > offset || end === 0) yield [offset, Buffer.concat(buffered)];
}

function parseFound(line: string): Found {
  const [, kind, rest = ""] = /^(\w+) ?(.*)$/.exec(line) ?? [];
  if (kind === "directory") return { kind };
  if (kind === "missing") return { kind, below: rest || undefined };
  if (kind === "file" || kind === "executable") {
    return {
      kind: "file",
      isExecutable: kind !== "file",
      head: Buffer.from(rest, "base64").toString("latin1"),
    };
  }

  throw new FlotillaError("artifact-failed", `unexpected output: ${line.slice(0, 200)}`);
}
