import * as http from "node:http";
import * as https from "node:https";
import type { Config } from "../config.ts";
import type { Notification } from "./notifications.ts";

const TIMEOUT_MS = 10_000;
/** Chat services limit the length of a message. */
const LINES_MAX = 20;

/** Rejects unless the receiver answers with a status of 2xx. Errors never contain the URL's path, which is often a secret. */
export function postWebhook(
  { url, headers, label }: NonNullable<Config["webhook"]>,
  member: string,
  notifications: readonly Notification[],
): Promise<void> {
  const lines = notifications.map(
    ({ status, severity, message }) => `[${label}] ${status === "resolved" ? status : severity}: ${message}`,
  );
  const more = lines.length > LINES_MAX ? [`and ${lines.length - LINES_MAX} more`] : [];
  const text = [...lines.slice(0, LINES_MAX), ...more].join("\n");
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = {
    method: "POST",
    agent: false,
    signal,
    headers: { "content-type": "application/json", ...headers },
  };
  return new Promise((resolve, reject) => {
    const request = (new URL(url).protocol === "https:" ? https : http).request(url, options, (response) => {
      const { statusCode = 0 } = response.resume();
      if (statusCode >= 200 && statusCode < 300) resolve();
      else reject(new Error(`the receiver responded with status ${statusCode}`));
    });
    request.on("error", (error) =>
      reject(signal.aborted ? new Error(`no response within ${TIMEOUT_MS / 1000} s`) : error),
    );
    request.end(JSON.stringify({ cluster: label, member, text, notifications }));
  });
}
