// Installs what tests need on the host, and builds images before any test can be disturbed by that.
import { hostPackages } from "../host-packages.ts";
import { requireMachines } from "../tools/rig/available.ts";
import { buildBase, releasesAsked } from "../tools/rig/image.ts";
import { installPackages } from "../tools/rig/install.ts";

await requireMachines("setup");
await installPackages(console.log, hostPackages);

for (const release of new Set([...releasesAsked(), "bookworm", "trixie"] as const)) {
  await buildBase(console.log, release);
}
