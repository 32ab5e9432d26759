// A unit may name an artifact by its URL and checksum. flotillactl then downloads it to this host with the function
// below, and upload.ts sends it to the cluster.

import { createWriteStream } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { unescape as decode } from "node:querystring";
import { pipeline } from "node:stream/promises";
import { FlotillaError, withoutUrlCredentials } from "../../../util/error.ts";

const REDIRECTS_MAX = 20;
const SILENCE_MS = 300_000;

/** A URL for messages. The query may hold a token or a signature. */
export const describeUrl = (url: string): string => withoutUrlCredentials(url).replace(/[?#].*/s, "");

/** Saves the bytes that the server sends, because some call a .tar.gz file encoded. @throws FlotillaError `artifact-download`, `interrupted` */
export async function download(
  url: string,
  path: string,
  signal: AbortSignal,
  silenceMs = SILENCE_MS,
): Promise<void> {
  try {
    const response = await get(new URL(url), signal, silenceMs);
    await pipeline(response, createWriteStream(path));
  } catch (cause) {
    if (signal.aborted) throw new FlotillaError("interrupted", "interrupted");

    // Only the name is shown, because the value may contain a password.
    const proxy = Object.keys(process.env).find(
      (name) => /^(https?|all)_proxy$/i.test(name) && process.env[name],
    );

    const advice = proxy
      ? `the download does not use the proxy in ${proxy}: if the URL needs it, download the file with curl`
      : "check the URL, or download the file";

    throw new FlotillaError("artifact-download", `cannot download ${describeUrl(url)}`, {
      cause,
      hint: `nothing was changed; ${advice} and give its path in Artifact=`,
    });
  }
}

/** fetch() would refuse a URL with a password, and always decode the body. Only the first URL's origin gets the password. */
async function get(first: URL, signal: AbortSignal, silenceMs: number): Promise<http.IncomingMessage> {
  const hasLogin = first.username + first.password !== "";
  const login = `${decode(first.username)}:${decode(first.password)}`;
  let url = new URL(first);

  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    [url.username, url.password] = ["", ""];

    const options = {
      signal,
      timeout: silenceMs,
      auth: hasLogin && url.origin === first.origin ? login : undefined,
      headers: { accept: "*/*", "accept-encoding": "identity", "user-agent": "flotillactl" },
    };

    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const request = (url.protocol === "https:" ? https : http)
        .get(url, options, resolve)
        .on("error", reject);
      request.on("timeout", () => request.destroy(new Error(`no response within ${silenceMs / 1000} s`)));
    });

    const { statusCode = 0, headers } = response;
    if (statusCode >= 200 && statusCode < 300) return response;

    response.destroy();
    if (![301, 302, 303, 307, 308].includes(statusCode) || !headers.location) {
      throw new Error(`HTTP status ${statusCode}`);
    }

    url = new URL(headers.location, url);
  }

  throw new Error("too many redirects");
}
