// How a feature adds endpoints to the API. It implements `RouteHooks` in its routes layer, and declares the types of
// its routes in `RouteLists`, from which the client gets them.

import type { Enrolment } from "../core/cluster/state.ts";
import type { Leading } from "./routes/leading.ts";
import type { ConnectOptionsOf, MachineRequests } from "./routes/machine-requests.ts";
import type { Explained } from "./server/explain.ts";
import type { Call, Reply, Route } from "./server/route.ts";

/** What a feature adds to the API. */
export interface RouteHooks {
  /** The feature's endpoints. The leader answers them. */
  readonly routes: readonly Route[];
  /** For endpoints that implement a foreign protocol. */
  readonly dialect?: Dialect;
  /** Wraps each change that the leader handles, whatever its route. At most one feature provides this. */
  aroundChange?(
    call: Pick<Call, "leading" | "request" | "key">,
    work: () => Promise<unknown>,
  ): Promise<unknown>;
  /** Rejects to refuse a machine that is new to the cluster. */
  checkEnrolment?(leading: Leading, machine: Enrolment): Promise<void>;
  /** What the routes do on machines. The feature declares these functions in `MachineRequests`. */
  machineRequests?(to: ConnectOptionsOf): Partial<MachineRequests>;
}

/** The format of errors under the paths of a foreign protocol. */
export interface Dialect {
  covers(path: string): boolean;
  reply(explained: Explained): Reply;
  /** The JSON schema of an error, for the OpenAPI document. */
  readonly errorSchema: object;
  /** Replaces the Server header. */
  readonly server?: string;
  /** Replaces the tag of the paths in the OpenAPI document. */
  readonly tag?: string;
}

/**
 * The types of all lists of routes, from which the client takes the types of its requests and answers. The core and each feature
 * add their list by declaration merging.
 */
// biome-ignore lint/suspicious/noEmptyInterface: filled by declaration merging
export interface RouteLists {}

declare module "../core/feature.ts" {
  interface Hooks {
    readonly routes: RouteHooks;
  }
}
