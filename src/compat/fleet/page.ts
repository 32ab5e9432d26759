import { FlotillaError } from "../../util/error.ts";

/** Number of items on a page; fleet's token_limit. */
export const PAGE_LENGTH = 100;
const TOKEN_BYTES = 4;

/** The page of `all` that `tokens` ask for, and the token of the next page. Throws "page-token-invalid". */
export function pageOf<T>(
  all: readonly T[],
  tokens: readonly string[],
): { readonly items: readonly T[]; readonly nextPageToken?: string } {
  if (tokens.length > 1) throw invalid("too many values for page token");
  const page = tokens[0] === undefined ? 1 : readToken(tokens[0]);
  const end = page * PAGE_LENGTH;
  const items = all.slice(end - PAGE_LENGTH, end);
  return end < all.length ? { items, nextPageToken: writeToken(page + 1) } : { items };
}

/** fleet's page token: the length of a page and its number from 1, both as 16 bits little-endian, in base64 for URLs. */
function writeToken(page: number): string {
  const bytes = Buffer.alloc(TOKEN_BYTES);
  bytes.writeUInt16LE(PAGE_LENGTH, 0);
  bytes.writeUInt16LE(page, 2);
  return bytes.toString("base64url").padEnd(8, "=");
}

function readToken(token: string): number {
  const odd = /[^A-Za-z0-9_-]/.exec(token.replace(/=+$/, ""));
  if (odd || token.length % 4 !== 0)
    throw invalid(`illegal base64 data at input byte ${odd?.index ?? Math.floor(token.length / 4) * 4}`);
  const bytes = Buffer.from(token, "base64url");
  if (bytes.length !== TOKEN_BYTES) throw invalid(`a page token must have ${TOKEN_BYTES} bytes`);
  if (bytes.readUInt16LE(0) !== PAGE_LENGTH) throw invalid(`token limit must be ${PAGE_LENGTH}`);
  const page = bytes.readUInt16LE(2);
  if (page === 0) throw invalid("token page must be greater than zero");
  return page;
}

const invalid = (message: string) =>
  new FlotillaError("page-token-invalid", message, {
    hint: "use nextPageToken of the previous page, unchanged",
  });
