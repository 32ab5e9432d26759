// A Compose project may consist of a base file and overrides, and a service may extend another. This file merges them
// by the rules of the Compose specification.
//
// A path is a list of keys joined by slashes, with `*` for the name of a service, network or volume.

import { mapNode, type Node, type Text, textNode } from "./document.ts";

/** These may be a list of `KEY=VALUE` or of names, and are merged as mappings. */
const mappings =
  /^(services\/\*\/(((post_start|pre_stop)\/)?environment|(deploy\/)?labels|annotations|sysctls|depends_on|networks|build\/(args|labels|additional_contexts))|networks\/\*\/labels)$/;

/** These may be a single value. */
const lists = /^services\/\*\/(dns|dns_search|env_file|tmpfs)$/;
const replaced = /^services\/\*\/(command|entrypoint|healthcheck\/test)$/;
const byTarget = /^services\/\*\/(volumes|devices|secrets|configs)$/;

const below = (path: string, key: string): string =>
  path === "" ? key : `${path}/${["services", "networks", "volumes"].includes(path) ? "*" : key}`;

/** Gives the values that have several forms the one in which they are merged. */
export function normalize(node: Node, path = ""): Node {
  const { tag } = node;
  const tagged = (other: Node): Node => (tag ? { ...other, tag } : other);
  if (node.kind === "text" && path === "services/*/build") {
    return tagged(mapNode(node.at, [["context", node]]));
  }

  if (node.kind === "text" && lists.test(path)) return tagged({ at: node.at, kind: "list", items: [node] });
  if (node.kind === "list" && mappings.test(path) && node.items.every(isText)) {
    return tagged(mapNode(node.at, node.items.map(splitAssignment)));
  }

  if (node.kind === "list" && /^services\/\*\/(post_start|pre_stop)$/.test(path)) {
    return { ...node, items: node.items.map((one) => normalize(one, path)) };
  }

  if (node.kind !== "map") return node;

  // The former syntax of an external network's name.
  const external = path === "networks/*" || path === "volumes/*" ? node.entries.get("external") : undefined;
  if (external?.kind === "map") {
    return normalize(
      tagged(
        mapNode(node.at, [...node.entries, ...external.entries, ["external", textNode(external.at, "true")]]),
      ),
      path,
    );
  }

  if (path === "services/*/extra_hosts") {
    return tagged({ at: node.at, kind: "list", items: [...node.entries].flatMap(hostsOf) });
  }

  const entries = [...node.entries].map(([key, one]) => [key, normalize(one, below(path, key))] as const);
  return { ...node, entries: new Map(entries) };
}

const isText = (node: Node): node is Text => node.kind === "text";

const hostsOf = ([host, addresses]: [string, Node]): Node[] =>
  (addresses.kind === "list" ? addresses.items : [addresses]).map((one) =>
    isText(one) ? textNode(one.at, `${host}=${one.text}`) : one,
  );

function splitAssignment({ at, text, written }: Text): [string, Node] {
  const sign = text.indexOf("=");
  if (sign < 0) return [text, { at, kind: "null" }];
  return [text.slice(0, sign), textNode(at, text.slice(sign + 1), written.slice(written.indexOf("=") + 1))];
}

/** Applies `over` to `base`. Undefined: `!reset` has removed the value. */
export function merge(base: Node | undefined, over: Node, path = ""): Node | undefined {
  const { tag, ...plain } = over;
  if (tag === "!reset") return undefined;

  const former = tag === "!override" || replaced.test(path) ? undefined : base;
  if (plain.kind === "map") {
    const entries = new Map(former?.kind === "map" ? former.entries : []);
    for (const [key, one] of plain.entries) {
      const merged = merge(entries.get(key), one, below(path, key));
      if (merged) entries.set(key, merged);
      else entries.delete(key);
    }

    return mapNode(former?.at ?? plain.at, entries);
  }

  if (plain.kind === "null") return former?.kind === "map" || former?.kind === "list" ? former : plain;
  if (plain.kind !== "list" || former?.kind !== "list") return plain;

  const all = [...former.items, ...plain.items.filter((one) => one.tag !== "!reset")];
  return { ...plain, items: [...new Map(all.map((one) => [identityOf(one, path), one])).values()] };
}

/** A later item replaces an earlier one with the same identity. */
function identityOf(node: Node, path: string): string | Node {
  if (!byTarget.test(path)) return node.kind === "text" ? node.text : node;
  if (node.kind === "text") return node.text.split(":")[1] ?? node.text;

  const target = node.kind === "map" ? (node.entries.get("target") ?? node.entries.get("source")) : undefined;
  return target?.kind === "text" ? target.text : node;
}
