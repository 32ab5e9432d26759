import type { SyncVolume } from "../../../src/features/sync-volumes/state.ts";

export const GIB = 2 ** 30;

export const mirrored: SyncVolume = {
  unit: "db.service",
  epoch: 10,
  phase: "mirrored",
  primary: { machine: "a", id: "1" },
  secondary: { machine: "b", id: "2" },
  retired: [],
  access: "mounted",
  contents: "inside",
  isFaulty: false,
  isUnconfirmed: false,
  isFull: false,
  bytes: 2 * GIB,
  number: 0,
  isEncrypted: true,
  secret: "the secret of the link",
};
