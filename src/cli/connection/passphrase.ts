import { FlotillaError } from "../../util/error.ts";
import { isSealed, unsealKey } from "../../util/private-key.ts";
import { readNamed } from "../../util/text-file.ts";
import { askSecretly } from "../output/terminal.ts";

/** How often the passphrase is asked for, as in ssh. */
const ATTEMPTS = 3;

/**
 * Returns the passphrase in `file`, or asks for it if `key`, which was read from `at`, is encrypted. Returns undefined if neither
 * applies. Throws "key-encrypted", "passphrase-wrong", "file-unreadable", "file-not-text".
 */
export async function findPassphrase(
  key: { readonly pem: string; readonly at: string } | undefined,
  file: string | undefined,
  signal: AbortSignal,
): Promise<string | undefined> {
  const isNeeded = key !== undefined && isSealed(key.pem);
  if (file) {
    const passphrase = readFirstLine(file);
    if (isNeeded) unsealKey(key.pem, passphrase, key.at);
    return passphrase;
  }

  if (!isNeeded) return undefined;

  for (let attempt = 1; ; attempt++) {
    const typed = await askSecretly(`Passphrase for ${key.at}`, signal);
    if (typed === undefined) {
      throw new FlotillaError("key-encrypted", "the key is encrypted and requires a passphrase", {
        at: key.at,
        hint: "no terminal is available for a prompt; use --passphrase-file FILE",
      });
    }

    try {
      unsealKey(key.pem, typed, key.at);
      return typed;
    } catch (error) {
      if (attempt === ATTEMPTS) throw error;
    }
  }
}

function readFirstLine(path: string): string {
  const [line = ""] = readNamed(path).split(/\r?\n/);
  if (line !== "") return line;

  throw new FlotillaError("passphrase-missing", "the first line of the passphrase file is empty", {
    at: path,
  });
}
