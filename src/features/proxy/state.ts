// All proxies of a cluster share one CA for their internal certificates, so that clients need to trust only one. The
// replicated state keeps it.

import { type ApplyContext, decision, done } from "../../core/cluster/command.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import type { Answer } from "../../core/cluster/state.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The root certificate and key of the proxies' internal CA, as PEM. Null until a proxy needs it. */
    proxyAuthority: string | null;
  }
}

/** The first CA stays, because clients may trust it already. */
function recordAuthority({ state }: ApplyContext, { pem }: { readonly pem: string }): Answer {
  state.proxyAuthority ??= pem;
  return done();
}

const commands = { "proxy-authority": decision(recordAuthority) };

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = { initial: () => ({ proxyAuthority: null }), commands };
