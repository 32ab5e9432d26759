import "../../features.ts";
import { parseUnitWith, type Unit } from "../../../src/core/unit/unit.ts";

export const hashOf = (digit: string): string => digit.repeat(64);

/** A service as the cluster generates it. `run` is what follows `podman run`. */
export function generated(image: string, more = "", run = image, name = "web.service"): Unit {
  const text = `[X-Container]
Image=${image}
${more}
[Unit]
SourcePath=%t/flotilla-files/%n/web.container

[Service]
ExecStart=/usr/bin/podman run --rm --cgroups=split -d ${run}

[X-Flotilla]
File=web.container
`;

  return parseUnitWith(name, text, [{ kind: "file", name: "web.container", text: "[Container]\n" }]);
}
