import { existsSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { endianness } from "node:os";

type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

/**
 * Whether the other end of an IPv4 loopback connection belongs to this user. Other users can read the key of the web UI in the
 * process list, where it is an argument of the browser. Only Linux reports the owner; elsewhere the key alone decides.
 */
export function isOwn(socket: Ends): boolean {
  if (process.platform !== "linux") return true;
  // A client with an IPv6 socket connects through an IPv4-mapped address.
  const tables = ["/proc/net/tcp", "/proc/net/tcp6"]
    .filter(existsSync)
    .map((path) => readFileSync(path, "latin1"));
  const theirs = endPattern(socket.remoteAddress, socket.remotePort);
  const ours = endPattern(socket.localAddress, socket.localPort);
  // State 01 is ESTABLISHED. A closed socket is listed as root's.
  const [, owner] =
    new RegExp(`: ${theirs} ${ours} 01 \\S+ \\S+ \\S+ +(\\d+)`, "i").exec(tables.join("")) ?? [];
  // With sudo the browser belongs to the user who called sudo.
  return owner !== undefined && [String(process.getuid?.()), process.env["SUDO_UID"]].includes(owner);
}

function endPattern(address = "", port = 0): string {
  const bytes = Buffer.from(address.split(".").map(Number));
  if (endianness() === "LE") bytes.reverse();
  return `(?:\\w{24})?${bytes.toString("hex")}:${port.toString(16).padStart(4, "0")}`;
}
