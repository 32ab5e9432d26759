import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";

const directory = "/run/flotilla-names";
/** Runs the script again whenever networkd or resolved records something new about links. */
export const linkWatch = "flotilla-names.path";

/** Marks a `~.` that Flotilla has set. */
const mark = "~by.flotilla.invalid";

/**
 * systemd-resolved asks the machine's global servers for every name, together with those of links. A name that does not exist
 * then waits for members that are off. With the domain `~.` only links are asked. If somebody else has given `~.` to a link,
 * as a VPN does, only that link must be asked. A change during a run starts no second run, so the script looks again.
 */
export const linkScript = shellScript("features/dns/scripts/links.sh", { MARK: mark });

/** A transient unit needs no reload of systemd. */
const watchScript = shellScript("features/dns/scripts/watch-links.sh", {
  DIRECTORY: directory,
  LINK_WATCH: linkWatch,
  LINK_SERVICE: linkWatch.replace(".path", ".service"),
  LINK_UNIT: linkWatch.replace(".path", ""),
}).trimEnd();

/** From now on names of other domains are asked of links only, or no longer so. Rejects with "resolver-failed" or the connection's end. */
export async function keepToLinks(connection: Connection, isKept: boolean): Promise<void> {
  await runScript(connection, {
    shell: "bash",
    text: watchScript,
    name: "flotilla-names",
    args: [isKept ? "yes" : "no", linkScript],
    failure: {
      code: "resolver-failed",
      message: (stderr) => `cannot configure per-interface DNS routing in systemd-resolved: ${stderr}`,
    },
  });
}
