import { createHash } from "node:crypto";
import { FlotillaError } from "../../util/error.ts";

/**
 * Ties each key to the request that it came with. A key that comes back with another request is a mistake, which the answer to
 * the first request would hide.
 */
export function createKeyRing() {
  const underWay = new Map<string, string>();
  return {
    /**
     * Runs a change under its key and a hash of the request: answers are stored under both, and `answers` are those of earlier
     * changes. Throws "key-reused".
     */
    use: async <T>(
      given: { readonly key: string; readonly method: string; readonly url: string; readonly body: Buffer },
      answers: ReadonlyMap<string, unknown>,
      run: (key: string) => Promise<T>,
    ): Promise<T> => {
      const { key } = given;
      const hash = createHash("sha256").update(`${given.method} ${given.url}\n`).update(given.body);
      const keyAndHash = `${key} ${hash.digest("hex").slice(0, 32)}`;
      // One change may have several answers, such as "KEY HASH/orphans".
      const isOther = (other: string) => !other.startsWith(keyAndHash) && other.startsWith(`${key} `);
      const first = underWay.get(key);
      if ((first !== undefined && first !== keyAndHash) || [...answers.keys()].some(isOther))
        throw new FlotillaError(
          "key-reused",
          "this Idempotency-Key was already used for a different request",
          {
            hint: "use a new UUID for every change, and reuse it only to retry that change",
          },
        );
      underWay.set(key, keyAndHash);
      try {
        return await run(keyAndHash);
      } finally {
        underWay.delete(key);
      }
    },
  };
}
