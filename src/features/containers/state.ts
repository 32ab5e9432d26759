// Two defaults for containers that are stored in the replicated state: when the tag of an image is looked up again, and
// how the data of a project are replicated.

import { type ApplyContext, done, request } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer } from "../../core/cluster/state.ts";

/** When the tag of a pinned image is looked up again: at every change of definitions, or only if the reference changes. */
export const pullPolicies = ["always", "missing"] as const;
export type PullPolicy = (typeof pullPolicies)[number];

/** A cluster that stores no policy may rely on following tags. */
export const DEFAULT_PULL_POLICY: PullPolicy = "always";

export const storageMethods = ["snapshots", "sync"] as const;
export type StorageMethod = (typeof storageMethods)[number];

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** For containers that state none. */
    pullPolicy: PullPolicy;
    /** For new Compose projects that state none. */
    defaultStorage: StorageMethod;
  }
}

function setPullPolicy({ state }: ApplyContext, { policy }: { policy: PullPolicy }): Answer {
  state.pullPolicy = policy;
  return done();
}

function setDefaultStorage({ state }: ApplyContext, { storage }: { storage: StorageMethod }): Answer {
  state.defaultStorage = storage;
  return done();
}

const commands = {
  "set-pull-policy": request(setPullPolicy),
  "set-default-storage": request(setDefaultStorage),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ pullPolicy: DEFAULT_PULL_POLICY, defaultStorage: "snapshots" }),
  commands,
};
