import * as http from "node:http";
import { systemClock } from "../../../src/util/clock.ts";

const CONNECTIONS = 16;

/** Reads one path as fast as the member answers. */
export async function readFor(
  limitS: number,
  socketPath: string,
  path: string,
): Promise<{ count: number; seconds: number }> {
  const agent = new http.Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  const beganMs = systemClock.now();
  let count = 0;

  const readOne = () =>
    new Promise<void>((resolve, reject) => {
      http
        .get({ socketPath, path, agent }, (response) => {
          response.resume().on("end", () => {
            if (response.statusCode === 200) count++;
            resolve();
          });
        })
        .on("error", reject);
    });

  const readOn = async () => {
    while (systemClock.now() - beganMs < limitS * 1000) await readOne();
  };

  await Promise.all(Array.from({ length: CONNECTIONS }, readOn));
  agent.destroy();
  return { count, seconds: (systemClock.now() - beganMs) / 1000 };
}
