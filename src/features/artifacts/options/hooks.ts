import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { ArtifactOption } from "./artifact.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly artifact: ArtifactOption | undefined;
  }
}

export const hooks: OptionHooks = {};
