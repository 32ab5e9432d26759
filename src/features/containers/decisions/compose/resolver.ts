import type { Node } from "./document.ts";
import type { Findings } from "./findings.ts";

export const namesResolver = (text: string): boolean => /\b127\.0\.0\.11\b/.test(text);

export const resolverAdvice =
  "names Docker's DNS server 127.0.0.11; Podman's is at the network's gateway, so give the network a subnet and a gateway under ipam.config, and use that address";

/** Refuses each value below `node` that names Docker's DNS server. */
export function refuseResolver(node: Node | undefined, name: string, findings: Findings): void {
  if (node?.kind === "text" && namesResolver(node.text)) findings.miss(node, `${name} ${resolverAdvice}`);
  if (node?.kind === "list") for (const item of node.items) refuseResolver(item, name, findings);

  if (node?.kind === "map") {
    for (const [key, one] of node.entries) refuseResolver(one, `${name}.${key}`, findings);
  }
}
