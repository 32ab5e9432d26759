import { homedir } from "node:os";
import { resolve } from "node:path";

/** The absolute form of a path that is relative to `directory`, or that begins with `~/`. */
export const resolvePath = (directory: string, path: string): string =>
  resolve(directory, path.replace(/^~(?=\/)/, homedir));
