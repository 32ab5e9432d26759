import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A socket's path has at most 103 bytes on macOS. Our names take 22 of them, and ssh appends 17 while it creates the socket. */
const PARENT_BYTES_MAX = 64;

/** Creates a private temporary directory that can hold a control socket of ssh, with a name of one letter. */
export const makeSocketDirectory = (): string =>
  mkdtempSync(join(Buffer.byteLength(tmpdir()) > PARENT_BYTES_MAX ? "/tmp" : tmpdir(), "flotilla-ssh-"));
