// Before 0.11.0, systemd did not find an instance that a unit names if only its template was submitted. Such implicit
// instances are now installed, so an upgrade can start what never ran before. Bootstrap names them first.

import type { Client } from "../api/client/client.ts";
import { parseKnown } from "../api/client/known-unit.ts";
import type { UnitView } from "../api/contract/unit.ts";
import { supports } from "../core/format.ts";
import { implicitInstances } from "../core/schedule/implicit-instances.ts";
import { catalogOf } from "../features/apply/commands/succession.ts";
import { describeError } from "../util/error.ts";
import type { Run } from "./run.ts";

export async function warnOfImplicitInstances(run: Run, client: Client): Promise<void> {
  try {
    // They came with the same release as requests.
    const { formats } = await client.call("GET /v1/version");
    if (supports({ format: formats.inForce }, "unit-requests")) return;

    for (const message of describeInstances((await client.units({ text: true })).units)) {
      run.report.warn("cluster", {
        message,
        hint: "with Upholds= it starts at once; to run it on only one machine, start it with flotillactl before you upgrade, and to prevent it, remove the reference",
      });
    }
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.warn("cluster", { message: `cannot check for implicit instances: ${describeError(error)}` });
  }
}

function describeInstances(units: readonly UnitView[]): string[] {
  const stored = units.filter(({ isDestroyed }) => !isDestroyed);
  const installed = new Set(
    stored.filter(({ desired, machine }) => desired !== "inactive" || machine).map(({ name }) => name),
  );

  return [...implicitInstances(catalogOf(stored.map(parseKnown)))].flatMap(([name, { owners }]) => {
    const users = owners.filter((owner) => installed.has(owner)).join(", ");
    return users
      ? `the upgrade installs the implicit instance ${name}, which systemd can then start beside ${users}`
      : [];
  });
}
