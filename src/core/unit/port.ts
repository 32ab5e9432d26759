/** A port of a unit, as SRV records name it. */
export interface NamedPort {
  /** As in `_redis._tcp`, without underscores. */
  readonly name: string;
  readonly protocol: "tcp" | "udp";
  readonly port: number;
}

/** `80` or `53/udp`. Two ports collide if this is the same. */
export const formatPort = ({ port, protocol }: NamedPort): string =>
  protocol === "udp" ? `${port}/udp` : String(port);

/** `redis:6379`, `dns:53/udp`; a name is that of a service (RFC 6335, 5.1). */
export function parsePort(text: string): NamedPort | undefined {
  const [, name = "", digits, protocol = "tcp"] =
    /^([a-z0-9](?:[a-z0-9-]{0,13}[a-z0-9])?):(\d{1,5})(?:\/(tcp|udp))?$/i.exec(text) ?? [];
  const port = Number(digits);
  if (!(port >= 1 && port <= 65_535)) return undefined;
  return { name: name.toLowerCase(), port, protocol: protocol.toLowerCase() === "udp" ? "udp" : "tcp" };
}
