// Every error that a user may see is a `FlotillaError`. Code tests its stable code, and never its message. This file
// also turns any thrown value into a message, and removes the passwords of URLs from it.

/** An error for users, with a stable code, a location, a hint and a cause. */
export class FlotillaError extends Error {
  override readonly name = "FlotillaError";
  /** Stable, kebab-case, meant for scripts: `unit-not-found`, `host-key-changed`. */
  readonly code: string;
  /** What to do about it, one sentence. */
  readonly hint: string | undefined;
  /** Where it is: `file:line`, a machine, a unit. */
  readonly at: string | undefined;

  constructor(
    code: string,
    message: string,
    more: { hint?: string | undefined; at?: string | undefined; cause?: unknown } = {},
  ) {
    // Messages quote what users and other programs wrote, and end up in logs.
    super(maskUrlCredentials(message), more.cause === undefined ? undefined : { cause: more.cause });
    this.code = code;
    this.hint = more.hint;
    this.at = more.at;
  }
}

export const hasCode = <Code extends string>(
  error: unknown,
  ...codes: Code[]
): error is FlotillaError & { code: Code } =>
  error instanceof FlotillaError && codes.some((code) => code === error.code);

/** The message of a thrown value, followed by the messages of its causes. */
export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return maskUrlCredentials(String(error));

  const at = error instanceof FlotillaError ? error.at : undefined;

  // Many messages already begin with the name of the unit.
  const place = at && !error.message.startsWith(`${at} `) ? `${at}: ` : "";
  const cause = error.cause === undefined ? "" : `: ${describeError(error.cause)}`;
  return `${maskUrlCredentials(place + error.message)}${cause}`;
}

/** In an HTTP URL the user name alone may be a token. A password with a slash makes the URL invalid, but errors quote those too. */
const credentials =
  /(?<=https?:\/\/)[^\s/]*@|(?<=:\/\/)[^\s/:]*:[^\s/]*@|(?<=:\/\/)[^\s/:@[]*:(?!\d*\/)[^\s"'@]{0,1000}@/gi;

/** Removes `user:password@` from URLs. */
export const withoutUrlCredentials = (text: string): string => text.replace(credentials, "");

/** Like withoutUrlCredentials, but shows that the URL has some. */
export const maskUrlCredentials = (text: string, hide: (secret: string) => string = () => "***"): string =>
  text.replace(credentials, (secret) => `${hide(secret)}@`);
