import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { type CopyWatch, createCopyWatch, createVolumes } from "./drivers.ts";
import { createStorageWatch, type StorageWatch } from "./storages.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly copies: CopyWatch;
    readonly storages: StorageWatch;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { rank: 210, name: "copies", watches: ["units"], create: createCopyWatch },
    { rank: 260, name: "storages", watches: ["units"], create: createStorageWatch },
    { rank: 370, watches: ["units"], create: createVolumes },
  ],
};
