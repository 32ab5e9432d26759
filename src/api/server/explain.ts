// Code throws a `FlotillaError` and knows nothing of HTTP. This file turns such an error into the API's answer: the
// status, the body and any headers.

import { z } from "zod";
import { nameMachines } from "../../core/cluster/machine-names.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { faultsIn } from "../../util/faults.ts";
import type { ErrorAnswer } from "../contract/common.ts";
import type { Dialect } from "../hooks.ts";

/** An error whose answer has headers of its own: how to log in, or when to try again. */
export class Refusal extends FlotillaError {
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: string, message: string, hint: string, headers: Readonly<Record<string, string>>) {
    super(code, message, { hint });
    this.headers = headers;
  }
}

/** HTTP status by error code. Other codes have 400, because the request is at fault. */
const statuses: Readonly<Record<string, number>> = {
  "not-found": 404,
  "unit-not-found": 404,
  "machine-not-found": 404,
  "revision-not-found": 404,
  "method-not-allowed": 405,
  unauthenticated: 401,
  "token-unknown": 401,
  "token-expired": 401,
  forbidden: 403,
  "token-not-found": 404,
  "token-exists": 409,
  "unit-incomplete": 409,
  "reboots-under-way": 409,
  "reboot-turn-taken": 409,
  "units-moving": 409,
  "request-cancelled": 409,
  "repair-under-way": 409,
  "rollout-under-way": 409,
  "apply-superseded": 409,
  "migration-running": 409,
  "route-taken": 409,
  "too-many-routes": 409,
  "rollout-not-found": 404,
  "artifact-missing": 409,
  "upload-lost": 409,
  "port-taken": 409,
  "claim-taken": 409,
  "start-impossible": 409,
  "not-well": 409,
  "data-loss": 409,
  "data-ambiguous": 409,
  "data-not-waiting": 409,
  "dataset-in-use": 409,
  "dataset-not-found": 404,
  "directory-not-found": 404,
  "content-type": 415,
  "body-too-long": 413,
  "key-reused": 422,
  "rate-limited": 429,
  "no-leader": 503,
  "not-leader": 503,
  "proposal-refused": 503,
  "leadership-lost": 503,
  "member-closed": 503,
  "member-busy": 503,
  "disk-full": 507,
};

/** A thrown error as the API answers it, with its HTTP status. */
export interface Explained {
  readonly status: number;
  readonly error: ErrorAnswer["error"];
  readonly headers: Readonly<Record<string, string>>;
}

/** Explains a thrown error. Where the message has the id of a machine, the name is added. */
export function explain(error: unknown, machines: ClusterState["machines"]): Explained {
  if (error instanceof z.ZodError) {
    return plain(400, { code: "request-invalid", message: faultsIn(error).join("; ") });
  }

  if (!(error instanceof FlotillaError)) {
    return plain(500, { code: "internal", message: describeError(error) });
  }

  const { code, message, hint, at } = error;
  const cause = error.cause === undefined ? "" : `: ${describeError(error.cause)}`;
  return {
    status: statuses[code] ?? 400,
    headers: error instanceof Refusal ? error.headers : {},
    error: {
      code,
      message: nameMachines(`${message}${cause}`, machines),
      ...(hint === undefined ? {} : { hint }),
      ...(at === undefined ? {} : { at }),
    },
  };
}

const plain = (status: number, error: ErrorAnswer["error"]): Explained => ({ status, error, headers: {} });

/** Undefined: the path belongs to Flotilla's own API. */
export const dialectOf = (path: string): Dialect | undefined =>
  hooksOf("routes").find(({ dialect }) => dialect?.covers(path))?.dialect;
