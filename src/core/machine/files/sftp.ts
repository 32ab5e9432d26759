// Reads, writes and removes a machine's files over SFTP. A file is written under another name and then renamed, so
// systemd never sees half of it. Requests are sent without waiting for each other, which keeps a batch to a few round
// trips. files.ts has the interface, and the variant for users other than root.

import { posix } from "node:path";
import pLimit from "p-limit";
import type { SFTPWrapper } from "ssh2";
import { limitPerTurn } from "../../../util/concurrency.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import type { MachineFile } from "../../lease/machine-files.ts";
import { filesDirectory } from "../../lease/paths.ts";
import { type Files, fileBytesMax, fileModeDefault } from "./files.ts";

/** How many files are open at once on a connection: sftp-server limits open handles, and our buffers need memory. */
const concurrencyMax = 64;

/**
 * One limit for all machines: each request is a packet to encrypt, and answers come in bursts. Hundreds of files in one turn
 * keep a slow leader from its heartbeats and renewals.
 */
const nextTurn = limitPerTurn(16);
const directoryMode = 0o755;

/**
 * The size of one read or write. Unit files are small, and all of a machine's are read at each connection. ssh2 may split
 * writes of more than 31,952 bytes, and sends the second part only after the first answer: the file is closed by then.
 */
const pieceBytes = 16 * 1024;
const codeEndOfFile = 1;
const codeNoSuchFile = 2;

/** SFTP version 3 has this one status, with the text "Failure", for ENOSPC, EROFS and most other errors. */
const codeFailure = 4;

type Done = (error?: Error | null) => void;

/** Files over SFTP: three round trips for any number of files up to `concurrencyMax`. */
export function sftpFiles(sftp: SFTPWrapper, at: string): Files {
  const failed = (path: string) => (cause: unknown) => {
    if (codeOf(cause) === codeFailure) {
      throw new FlotillaError(
        "file-failed",
        `${path}: the file operation failed; the file system may be full or read-only`,
        { at },
      );
    }

    throw new FlotillaError("file-failed", `${path}: ${describeError(cause)}`, { at, cause });
  };

  // Each unit's files come in their own call, and there may be a thousand calls.
  const inTurn = pLimit(concurrencyMax);

  /** Works on all items, and settles when no work is under way any more. After a failure it starts no other item. */
  const each = async <T>(items: readonly T[], work: (item: T) => Promise<void>) => {
    const failures: unknown[] = [];

    const start = async (item: T) => {
      await nextTurn();
      if (failures.length === 0) await work(item).catch((error) => failures.push(error));
    };

    await Promise.all(items.map((item) => inTurn(() => start(item))));
    if (failures.length > 0) throw failures[0];
  };

  return {
    write: (files) => each(files, (file) => writeFile(sftp, file).catch(failed(file.path))),
    remove: (paths) => each(paths, (path) => removeFile(sftp, path).catch(failed(path))),
    read: async (paths) => {
      const texts = new Map<string, string>();
      await each(paths, async (path) => {
        const text = await readFile(sftp, path).catch(failed(path));
        if (text !== undefined) texts.set(path, text);
      });

      return texts;
    },
  };
}

async function writeFile(
  sftp: SFTPWrapper,
  { path, text, mode = fileModeDefault }: MachineFile,
): Promise<void> {
  const temporary = posix.join(posix.dirname(path), `.${posix.basename(path)}.new`);
  const handle = await openMakingDirectories(sftp, temporary, mode);
  await nextTurn();

  const bytes = Buffer.from(text, "utf8");
  const pieces = Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, n) => n * pieceBytes);
  try {
    // sftp-server works in order, so these steps need not wait for each other.
    await Promise.all([
      ...pieces.map((from) => {
        const length = Math.min(pieceBytes, bytes.length - from);
        return step((done) => sftp.write(handle, bytes, from, length, from, done));
      }),
      step((done) => sftp.fchmod(handle, mode, done)), // the mode of open() passed through the umask
      isInMemory(path) || step((done) => sftp.ext_openssh_fsync(handle, done)),
      step((done) => sftp.close(handle, done)),
    ]);

    // SFTP's own rename refuses to replace a file.
    await step((done) => sftp.ext_openssh_rename(temporary, path, done));
  } catch (error) {
    await step((done) => sftp.unlink(temporary, done)).catch(() => {});
    throw error;
  }
}

const isInMemory = (path: string): boolean => path.startsWith("/run/");

async function openMakingDirectories(sftp: SFTPWrapper, path: string, mode: number): Promise<Buffer> {
  const directory = posix.dirname(path);

  // A unit's own directory is missing at first. sftp-server works in order, so nobody has to wait for this.
  if (isOwnDirectory(directory)) void makeDirectory(sftp, directory);
  try {
    return await open(sftp, path, "w", mode);
  } catch (error) {
    if (codeOf(error) !== codeNoSuchFile) throw error;
    await makeDirectories(sftp, directory);
    return await open(sftp, path, "w", mode);
  }
}

/** Like mkdir -p. SFTP does not tell an existing directory from other failures; the open that follows does. */
async function makeDirectories(sftp: SFTPWrapper, path: string): Promise<void> {
  const parts = path.split("/").filter(Boolean);
  const paths = parts.map((_, index) => `/${parts.slice(0, index + 1).join("/")}`);
  await Promise.all(paths.map((each) => makeDirectory(sftp, each)));
}

const makeDirectory = (sftp: SFTPWrapper, path: string): Promise<void> =>
  step((done) => sftp.mkdir(path, { mode: directoryMode }, done)).catch(() => {});

async function removeFile(sftp: SFTPWrapper, path: string): Promise<void> {
  await step((done) => sftp.unlink(path, done)).catch((error) => {
    if (codeOf(error) !== codeNoSuchFile) throw error;
  });

  for (let directory = posix.dirname(path); isOwnDirectory(directory); directory = posix.dirname(directory)) {
    await step((done) => sftp.rmdir(directory, done)).catch(() => {});
  }
}

/** Made for one unit, and removed with the last of its files. */
const isOwnDirectory = (path: string): boolean =>
  path.endsWith(".d") || path.startsWith(`${filesDirectory}/`);

async function readFile(sftp: SFTPWrapper, path: string): Promise<string | undefined> {
  const handle = await open(sftp, path, "r").catch((error) => {
    if (codeOf(error) === codeNoSuchFile) return undefined;
    throw error;
  });
  if (!handle) return undefined;

  try {
    const pieces: Buffer[] = [];
    for (let length = 0; length <= fileBytesMax;) {
      const piece = Buffer.alloc(pieceBytes);
      const count = await read(sftp, handle, piece, length);
      if (count === 0) return Buffer.concat(pieces, length).toString("utf8");

      pieces.push(piece.subarray(0, count));
      length += count;
    }

    throw new Error(`the file is larger than ${fileBytesMax} bytes`);
  } finally {
    await step((done) => sftp.close(handle, done)).catch(() => {});
  }
}

function open(sftp: SFTPWrapper, path: string, flags: "r" | "w", mode?: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const opened = (error: Error | undefined, handle: Buffer) => (error ? reject(error) : resolve(handle));
    if (mode === undefined) sftp.open(path, flags, opened);
    else sftp.open(path, flags, mode, opened);
  });
}

/** Fills `bytes` from position `at` of the file; returns the count, 0 at the end. */
function read(sftp: SFTPWrapper, handle: Buffer, bytes: Buffer, at: number): Promise<number> {
  return new Promise((resolve, reject) => {
    sftp.read(handle, bytes, 0, bytes.length, at, (error, count) => {
      if (!error) resolve(count);
      else if (codeOf(error) === codeEndOfFile) resolve(0);
      else reject(error);
    });
  });
}

function step(start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => start((error) => (error ? reject(error) : resolve())));
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : undefined;
}
