// Installs what tests need on the host, and builds images before any test can be disturbed by that.
import { hostPackages } from "../host-packages.ts";
import { requireMachines } from "../rig/available.ts";
import { buildBase, releasesAsked } from "../rig/image.ts";
import { installPackages } from "../rig/install.ts";

await requireMachines("setup");
await installPackages(console.log, hostPackages);
for (const release of new Set([...releasesAsked(), "bookworm", "trixie"] as const))
  await buildBase(console.log, release);
