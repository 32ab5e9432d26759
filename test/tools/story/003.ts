import { unitFile } from "../rig/cluster.ts";
import type { Outcome } from "./main.ts";
import { addMariadbUser, createVisits, mariadbPackages } from "./mariadb.ts";
import { playOnVolume } from "./on-volume.ts";
import { show } from "./telling.ts";

// Story 003 on real machines: MariaDB on a volume that one machine has at a time. DC/OS got stuck when the old machine came
// back, still holding the volume.

const service = "app-mariadb.service";

export const play = (): Promise<Outcome> =>
  playOnVolume({
    ...{ title: "MariaDB", store: "mariadb", service, volume: "mysql", dataDirectory: "data" },
    packages: mariadbPackages,
    start: async (cluster) => {
      await addMariadbUser(cluster.rig);
      await show(cluster, unitFile("").slice(0, -1), "start", "--timeout=120", unitFile(service));
      await createVisits(await cluster.home(service));
    },
  });
