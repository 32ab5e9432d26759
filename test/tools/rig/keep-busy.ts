import type { Machine } from "./machine.ts";

const LOOP = "while :; do :; done";

/** Runs busy loops on the machine as this service, for so many seconds unless it is stopped before. */
export const keepBusy = (machine: Machine, service: string, seconds: number, loops = 2): Promise<string> =>
  machine.exec(
    ...["systemd-run", "--quiet", "--collect", `--unit=${service}`, `--property=RuntimeMaxSec=${seconds}`],
    ...["sh", "-c", Array.from({ length: loops }, () => LOOP).join(" & ")],
  );
