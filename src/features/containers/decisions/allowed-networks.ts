import { isIP } from "node:net";
import type { UnitRecord } from "../../../core/cluster/state.ts";
import { parseWithDropIns } from "../../../core/unit/file.ts";

export type Definition = Pick<UnitRecord, "name" | "text" | "files">;

/** The networks of a service's IPAddressAllow=, as ADDRESS/LENGTH. Symbolic names other than `any` cover neither a machine nor a bridge. */
export function allowedNetworks({ name, text, files = [] }: Definition): string[] {
  const lines = parseWithDropIns(name, text, name, files).sections.get("Service") ?? [];
  const values = lines.filter(({ key }) => key === "IPAddressAllow").map(({ value }) => value);
  const words = values.slice(values.lastIndexOf("") + 1).flatMap((value) => value.split(/\s+/));

  return words
    .flatMap((one) => (one === "any" ? ["0.0.0.0/0", "::/0"] : one))
    .flatMap((word) => {
      const [, address = "", given] = /^([^/%]+)(?:\/(\d+))?$/.exec(word) ?? [];
      const bits = isIP(address) === 6 ? 128 : 32;
      const length = Number(given ?? bits);
      return isIP(address) && length <= bits ? `${address}/${length}` : [];
    });
}
