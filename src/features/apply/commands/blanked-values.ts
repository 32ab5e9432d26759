// Refuses a plan that would change a deployed Compose service while one of its variables has become unset: see absences.ts.

import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { refuseFindings } from "../../containers/commands/compose-files.ts";
import type { NewAbsence } from "../../containers/decisions/compose/absences.ts";
import type { Conversion } from "../../containers/decisions/compose/convert.ts";
import type { Finding } from "../../containers/decisions/compose/findings.ts";
import { hasSecretValue } from "./dry-run.ts";
import type { Plan } from "./plan.ts";

/** @throws FlotillaError `compose-invalid` */
export async function refuseBlankedValues(
  client: Client,
  { name: project, files, newAbsences }: Conversion,
  { changes, removed }: Plan,
): Promise<void> {
  const affected = [...changes.flatMap((one) => (one.contents === "changed" && one.known) || []), ...removed];

  const keepsEnvironment = async (unit: UnitView): Promise<boolean> => {
    for (const { name } of (unit.files ?? []).filter((one) => /\.(env|multiline)$/.test(one.name))) {
      const text = files.find((one) => one.name === name)?.text;
      if (text === undefined || !(await hasSecretValue(client, unit, name, text))) return false;
    }

    return true;
  };

  const findingOf = async (absence: NewAbsence): Promise<Finding[]> => {
    const { at, service, isInEnvironment, problem, remedy } = absence;
    const unit = affected.find(
      ({ compose }) => compose?.project === project && (service ?? compose.service) === compose.service,
    );
    if (!unit || (isInEnvironment && (await keepsEnvironment(unit)))) return [];

    const message = `${problem}, so the change of ${unit.name} may blank a deployed value; ${remedy}`;
    return [{ kind: "error", at, message }];
  };

  const findings = new Map<string, Finding[]>();
  for (const absence of newAbsences) {
    const key = `${absence.at} ${absence.name}`;
    if (!findings.get(key)?.length) findings.set(key, await findingOf(absence));
  }

  refuseFindings([...findings.values()].flat(), "error");
}
