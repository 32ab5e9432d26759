import { isProxy } from "../../leader/decisions/upstreams.ts";
import type { Leader } from "../../leader/leader.ts";
import { certificateOf } from "../../unit/certificate.ts";
import type { UnitView } from "../contract/contract.ts";
import { refer } from "../routes/leading.ts";

export function proxyOf({ view, upstreams }: Leader, name: string): UnitView["proxy"] {
  const unit = view.catalog.get(name);
  if (!unit || !isProxy(unit)) return undefined;
  const certificate = certificateOf(unit);
  return {
    outdatedOn: upstreams
      .outdatedOn(name)
      .flatMap((id) => view.state.machines.get(id) ?? [])
      .map(refer),
    certificate: certificate && {
      file: certificate.file,
      validFrom: new Date(certificate.validFromMs).toISOString(),
      validTo: new Date(certificate.validToMs).toISOString(),
    },
  };
}
