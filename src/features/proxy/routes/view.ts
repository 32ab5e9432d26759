// Builds the part of a unit's view in the API that describes it as a proxy.

import type { UnitView } from "../../../api/contract/unit.ts";
import { refer } from "../../../api/routes/leading.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { certificateOf } from "../decisions/certificate.ts";
import { isProxy } from "../options.ts";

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
