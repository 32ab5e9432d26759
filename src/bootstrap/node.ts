import { machine, type } from "node:os";
import { ownNodeIn } from "./member-files.ts";
import type { Survey } from "./survey.ts";
import { isNodeEnough } from "./verdict.ts";

/** The Node that runs bootstrap, and that bootstrap can copy to members. */
export interface LocalNode {
  /** `v24.1.0` */
  readonly version: string;
  /** `uname -sm` of the machines that can run a copy; undefined if it needs shared libraries of its own. */
  readonly platform: string | undefined;
}

export function localNode(): LocalNode {
  const isShared = Object.entries(process.config.variables).some(
    ([name, value]) => name.startsWith("node_shared") && String(value) === "true",
  );
  return { version: process.version, platform: isShared ? undefined : `${type()} ${machine()}` };
}

/** Why a member needs a copy of the local Node, if it does. A working copy is replaced only by a newer Node for its platform. */
export function reasonToBringNode(
  local: LocalNode,
  { node, ownNode, prefix, platform }: Survey,
): string | undefined {
  if (node !== ownNodeIn(prefix) || ownNode === local.version) return undefined;
  if (ownNode === undefined || !isNodeEnough(ownNode.slice(1))) return "no supported version found";
  const isNewer = local.version.localeCompare(ownNode, "en", { numeric: true }) > 0;
  return isNewer && local.platform === platform ? `upgrade from ${ownNode}` : undefined;
}
