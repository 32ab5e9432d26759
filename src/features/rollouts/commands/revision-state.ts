// The state of a revision, as `flotillactl history` and the web UI show it.

import type { RevisionView } from "../routes/hooks.ts";

const words = { current: "current", trial: "on trial", former: "former", "not-kept": "not kept" } as const;

export const describeRevision = ({ status, reason }: RevisionView): string =>
  words[status] + (reason === null ? "" : `: ${reason}`);
