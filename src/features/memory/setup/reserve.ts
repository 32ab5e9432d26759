import { clusterSetting } from "../../../bootstrap/setting.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { MIB } from "../../../util/sizes.ts";
import { STANDARD_RESERVE_BYTES } from "../decisions/room.ts";

export const memoryReserve = clusterSetting({
  key: "memory_reserve",

  async read(client) {
    const { bytes } = await client.call("GET /v1/memory-reserve");
    return bytes === null ? undefined : `${bytes / MIB}M`;
  },

  write: (client, mebibytes) =>
    client.call("POST /v1/memory-reserve", { body: { bytes: Number.parseInt(mebibytes, 10) * MIB } }),

  suggest: () => ({
    settings: [
      "",
      "# Units with Memory= leave this much of each machine's memory to the system and Flotilla.",
      `memory_reserve = "${formatSize(STANDARD_RESERVE_BYTES)}"`,
    ],
  }),
});
