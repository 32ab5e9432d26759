import type { ErrorAnswer } from "../api/contract/words.ts";
import { knownToken } from "./access.ts";

/** What the member answered instead of what was asked for. */
export class Refused extends Error {
  readonly status: number;
  readonly hint: string | undefined;

  constructor(status: number, message: string, hint?: string) {
    super(message);
    this.status = status;
    this.hint = hint;
  }
}

/** Sends a request with the token in a header: a page from elsewhere has no token, and could not set the header either. */
export async function send(path: string, options: RequestInit = {}): Promise<Response> {
  const token = knownToken();
  const response = await fetch(path, {
    ...options,
    cache: "no-store",
    credentials: "omit",
    headers: { ...options.headers, ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }) },
  });
  if (response.ok) return response;
  const answer: Partial<ErrorAnswer> = await response.json().catch(() => ({}));
  throw new Refused(response.status, answer.error?.message ?? response.statusText, answer.error?.hint);
}

export const read = async <Answer>(path: string): Promise<Answer> => (await send(path)).json();

/** Asks for a change. It is applied once, even if the browser sends it again. */
export async function change<Answer>(path: string, body: unknown): Promise<Answer> {
  const headers = { "Content-Type": "application/json", "Idempotency-Key": crypto.randomUUID() };
  return (await send(path, { method: "POST", headers, body: JSON.stringify(body) })).json();
}

/** Passes on the text of an answer as it comes. Resolves at its end; rejects after `silenceMs` without a word. */
export async function readOn(
  path: string,
  { signal, silenceMs }: { readonly signal: AbortSignal; readonly silenceMs: number },
  take: (text: string, response: Response) => void,
): Promise<void> {
  const over = new AbortController();
  const stop = () => over.abort();
  signal.addEventListener("abort", stop);
  let silence = setTimeout(stop, silenceMs);
  try {
    const response = await send(path, { signal: over.signal });
    const decoder = new TextDecoder();
    const reader = response.body?.getReader();
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      clearTimeout(silence);
      silence = setTimeout(stop, silenceMs);
      take(decoder.decode(part.value, { stream: true }), response);
    }
  } finally {
    clearTimeout(silence);
    signal.removeEventListener("abort", stop);
  }
}
