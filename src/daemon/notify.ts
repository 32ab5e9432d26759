import { execFile } from "node:child_process";
import type { Log } from "../util/log.ts";

/**
 * Tells systemd about this service (sd_notify(3)). Node has no datagram unix sockets, so systemd-notify sends the message. This needs
 * NotifyAccess=all. systemd-notify waits for systemd, because after its end nobody knows whose message it was.
 */
export function notify(log: Log, ...states: readonly string[]): void {
  if (process.env["NOTIFY_SOCKET"] === undefined) return;
  execFile("systemd-notify", states, (error) => {
    if (error) log("warning", `systemd-notify: ${error.message}`);
  });
}
