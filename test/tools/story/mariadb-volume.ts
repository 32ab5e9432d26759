import type { Outcome } from "./main.ts";
import { startMariadb } from "./mariadb.ts";
import { playOnVolume } from "./on-volume.ts";

// MariaDB on a volume that one machine has at a time. DC/OS got stuck when the old machine came
// back, still holding the volume.

export const play = (): Promise<Outcome> =>
  playOnVolume({
    title: "MariaDB",
    store: "mariadb",
    service: "app-mariadb.service",
    volume: "mysql",
    dataDirectory: "app-mariadb-data/data",
    packages: ["mariadb-server"],
    start: startMariadb,
  });
