import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "../rig/rig.ts";

// A WordPress author. It learns nothing from the cluster: after a failure, it tries the next machine.

const PAUSE_MS = 300;
const TIMEOUT_MS = 5_000;
const PAGE_POSTS = 100;
const READ_ATTEMPTS = 20;

interface Post {
  readonly title: string;
  readonly acknowledgedMs: number;
}

/** Keeps uploading a file and publishing a post that refers to it. The file contains the post's title. */
export function startAuthor(machines: readonly Machine[], password: string) {
  const authorization = `Basic ${btoa(`admin:${password}`)}`;
  let expected: Post[] = [];
  let [turn, count, isStopped] = [0, 0, false];

  const send = (path: string, { headers, ...init }: RequestInit = {}) =>
    fetch(`http://${machines[turn % machines.length]!.address}${path}`, {
      ...init,
      headers: { authorization, connection: "close", ...headers },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });

  async function call(route: string, init?: RequestInit) {
    const response = await send(`/?rest_route=/wp/v2/${route}`, init);
    if (!response.ok) throw new Error(`${route}: status ${response.status}: ${await response.text()}`);
    return JSON.parse(await response.text());
  }

  async function publish() {
    const title = randomUUID();
    const headers = {
      "content-type": "text/plain",
      "content-disposition": `attachment; filename=${title}.txt`,
    };

    const { source_url } = await call("media", { method: "POST", headers, body: title });
    const content = new URL(source_url).pathname;
    await call("posts", { method: "POST", body: new URLSearchParams({ title, content, status: "publish" }) });
    expected.push({ title, acknowledgedMs: Date.now() });
    count++;
  }

  let lastError: unknown;
  const writing = (async () => {
    for (; !isStopped; await sleep(PAUSE_MS)) {
      await publish().catch((error) => {
        lastError = error;
        turn++;
      });
    }
  })();

  /** Repeats a read that got no answer, because the writer may have turned to a machine that does not serve. */
  async function patiently<T>(read: () => Promise<T>): Promise<T> {
    for (let left = READ_ATTEMPTS; left > 1; left--) {
      try {
        return await read();
      } catch {
        await sleep(PAUSE_MS);
      }
    }

    return read();
  }

  const download = (path: string) => patiently(async () => (await send(path)).text());

  /** The path of each post's upload, by title. */
  async function storedPosts() {
    const posts = new Map<string, string>();
    const query = `context=edit&_fields=title.raw,content.raw&orderby=id&order=asc&per_page=${PAGE_POSTS}`;
    for (let offset = 0; offset === posts.size; offset += PAGE_POSTS) {
      for (const { title, content } of await patiently(() => call(`posts&${query}&offset=${offset}`))) {
        posts.set(title.raw, content.raw);
      }
    }

    return posts;
  }

  return {
    count: () => count,
    lastError: () => lastError,
    release: async () => (await download("/release.txt")).trim(),
    /** The longest time between two acknowledgements since `sinceMs`. */
    longestPauseMs: (sinceMs: number) => {
      const times = [
        sinceMs,
        ...expected.map(({ acknowledgedMs }) => acknowledgedMs).filter((ms) => ms > sinceMs),
      ];
      return Math.max(...times.map((ms, index) => ms - (times[index - 1] ?? ms)));
    },
    /** The acknowledged posts that are gone, each reported once, and the number of stored posts that lack their upload. */
    audit: async () => {
      const before = [...expected];
      const stored = await storedPosts();
      const lost = before.filter(({ title }) => !stored.has(title));
      expected = expected.filter((post) => !lost.includes(post));

      let inconsistent = 0;
      for (const [title, path] of stored) if ((await download(path)) !== title) inconsistent++;
      return { lost, inconsistent, stored: stored.size };
    },
    stop: () => {
      isStopped = true;
      return writing;
    },
  };
}
