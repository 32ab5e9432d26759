import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { overlap, portClaim } from "../../../core/unit/claim.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { privatePortOf } from "../decisions/published-ports.ts";
import type { AddedSteps } from "./added-steps.ts";

/** In these modes a process on the machine does accept the connections. */
const withoutForwarding = /^ExecStart=.* --net(work)?[ =]"?(host|pasta|slirp4netns|ns|container)[ :"]/m;

/**
 * Podman reserves a published port with a listening socket before it forwards the port. A client that connects in between is never
 * answered. These steps refuse such connections, so that a proxy tries again. A private port is reserved only on loopback.
 */
export function startingPortRefusal({ catalog }: View, { name, text }: UnitRecord): AddedSteps | undefined {
  const unit = catalog.get(name);
  if (!unit || withoutForwarding.test(text)) return undefined;

  const published = unit.claims.filter(({ option, space }) => option === "PublishPort=" && space === "tcp");
  const targets = published.flatMap((claim) =>
    unit.flotilla.ports
      .filter((one) => one.port !== privatePortOf(unit) && overlap(claim, portClaim(one)))
      .map(({ port }) => `${claim.address}:${port}`),
  );
  if (targets.length === 0) return undefined;

  return {
    name: "starting-ports",
    script: shellScript("features/containers/scripts/starting-ports.sh"),
    lines: (path) => [
      `ExecStartPre=-/bin/bash ${path} refuse %n ${targets.join(" ")}`,
      `ExecStartPost=-/bin/bash ${path} release %n`,
      `ExecStopPost=-/bin/bash ${path} release %n`,
    ],
  };
}
