import type { VolumeView } from "../../../../src/features/volumes/routes/contract.ts";

const machine = { id: "f1ee1000000000000000000000000001", address: "172.21.8.11" };

type Copy = NonNullable<VolumeView["copies"]>["each"][number];
const other = { id: "f1ee1000000000000000000000000002", address: "172.21.8.12" };

const copy = (at: typeof machine | null, state: Copy["state"]): Copy => ({
  ...{ name: at?.address ?? "far.example", machine: at, state, since: "2026-11-21T20:51:59.000Z" },
  left: state === "rebuilding" ? { amount: 214, unit: "entries" } : null,
});

/** Volumes of the fake cluster: one of each kind. */
export const volumes: readonly VolumeView[] = [
  {
    ...{ name: "db", access: "exclusive", driver: "loop", owners: [machine], unit: "mnt-db.mount" },
    ...{ state: "mounted", problem: null, copies: null },
  },
  {
    ...{ name: "nas:/data", access: "shared", driver: null, owners: [], unit: "mnt-data.mount" },
    ...{ state: "detached", problem: null, copies: null },
  },
  {
    ...{ name: "mail", access: "shared", driver: "gluster", owners: [machine], unit: "mnt-mail.mount" },
    ...{ state: "mounted", problem: null },
    copies: { each: [copy(machine, "whole"), copy(other, "rebuilding"), copy(null, "away")], problem: null },
  },
  {
    ...{ name: "web", access: "shared", driver: "gluster", owners: [], unit: "mnt-web.mount" },
    ...{ state: "detached", problem: null },
    copies: {
      each: [],
      problem: {
        code: "driver-timeout",
        message: "driver gluster took longer than 15 s for the copies of volume web, and was killed",
      },
    },
  },
  {
    ...{
      name: "vol-1",
      access: "exclusive",
      driver: "ebs",
      owners: [machine],
      unit: "mnt-ebs.mount",
      state: "failed",
    },
    problem: { code: "volume-held", message: "volume vol-1 is attached to i-0abc", owner: "i-0abc" },
    copies: null,
  },
];
