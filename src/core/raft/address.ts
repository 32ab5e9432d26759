/** Where the other members reach a member. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The host of a member, as its machine's address has it: an IPv6 address without brackets. */
export const hostOf = ({ address }: { readonly address: string }): string | undefined =>
  readAddress(address)?.host;

/** Whether one of the members runs on the machine with this address. */
export const isAnyAt = (
  members: readonly { readonly address: string }[],
  host: string | undefined,
): boolean => members.some((member) => hostOf(member) === host);

/** Writes what `readAddress` reads. */
export const formatAddress = ({ host, port }: Address): string =>
  `${host.includes(":") ? `[${host}]` : host}:${port}`;

/** Reads `host:port`, with an IPv6 address in brackets; undefined when the text is none. */
export function readAddress(text: string): Address | undefined {
  const [, inBrackets, plain, digits] = /^(?:\[([^\s[\]]+)\]|([^\s:/[\]]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = inBrackets ?? plain;
  const port = Number(digits);

  // The API is served on the port behind it.
  return host !== undefined && port > 0 && port < 65_535 ? { host, port } : undefined;
}
