import { execFileSync } from "node:child_process";
import { type Release, release060 } from "./release.ts";

/** The script that a release stored in each container of a Compose project. */
export function releasedComposeScript({ path }: Release = release060): string {
  const archive = path("compose-render.tar.gz");
  return execFileSync("tar", ["-xOf", archive, "compose-render/rendered/shop.prepare.sh"], {
    encoding: "utf8",
  });
}
