import type { UnitRecord } from "../../../core/cluster/state.ts";
import { shellScript } from "../../../util/shell-script.ts";

const DISPATCH = '"$@"\n';
const EARLIER_LIMIT = "\nTimeoutStartSec=2h\n";
/** Raise it when the scripts change, so that they are installed again. */
const VERSION = 2;

/**
 * The script of release 0.6.0 killed a container that was slow to become healthy. Today's functions override its own on the
 * machines. They are not stored, so the unit does not restart.
 */
export function withCurrentWait(record: UnitRecord): UnitRecord {
  const { text, files = [] } = record;
  const script = files.find(({ name }) => name.endsWith(".prepare.sh"));
  if (!script?.text.endsWith(DISPATCH) || !text.includes(" await_health ") || !text.includes(EARLIER_LIMIT))
    return record;
  const functions = script.text.includes("check_container()")
    ? ""
    : shellScript("features/health/scripts/container-check.sh") +
      shellScript("features/containers/scripts/lifecycle.sh");
  const current = { ...script, text: script.text.slice(0, -DISPATCH.length) + functions + DISPATCH };
  return {
    ...record,
    text: withImageCheck(text).replace(EARLIER_LIMIT, "\nTimeoutStartSec=infinity\n"),
    files: files.map((file) => (file === script ? current : file)),
    filesVersion: (record.filesVersion ?? 0) + VERSION,
  };
}

/** The podman.sh that 0.6.0 installed does not restore the HEALTHCHECK of an image that was pulled in OCI format. */
const withImageCheck = (text: string): string =>
  text.includes("--health-cmd")
    ? text
    : text.replace(
        /^ExecStartPre=\S+ (\S+)\/podman\.sh load\n/m,
        "$&ExecStartPre=-podman pull --quiet dir:$1\n",
      );
