import { sleep } from "../../../util/clock.ts";
import { hooksOf } from "../../feature.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { ConnectedMachine, FailureFile } from "../../reconcile/hooks.ts";
import { closureOf } from "../../schedule/catalog.ts";

/** How often, and how far apart in milliseconds, the cause of a failed start is looked for. */
const LOOKS_MAX = 15;
const LOOK_MS = 200;

/** What a required unit has reported about its failure. */
type StartFailure = Readonly<Record<"unit" | "code" | "message", string>>;

/**
 * Finds the cause of a failed start among the needed units that tell theirs; undefined: none does. systemd only says that one has
 * failed, and says it before that unit has ended.
 */
export async function explainStart(
  { context: { clock, view }, link, observedUnits }: ConnectedMachine,
  unit: string,
): Promise<StartFailure | undefined> {
  const files = closureOf(unit, view.catalog.requirements)
    .flatMap((unit) =>
      hooksOf("scripts")
        .flatMap((hooks) => hooks.failureFile?.(view, unit) ?? [])
        .map((file) => ({ ...file, unit })),
    )
    .sort((a, b) => (a.rank ?? 0) - (b.rank ?? 0));
  for (let count = 0; count < LOOKS_MAX && files.length > 0; count++) {
    const failed = files.filter((file) => observedUnits.of(file.unit).active === "failed");
    const cause = await readFailure(link, failed).catch(() => undefined); // The connection is gone.
    if (cause) return cause;
    await sleep(clock, LOOK_MS);
  }
  return undefined;
}

async function readFailure(
  link: MachineLink,
  files: readonly (FailureFile & { readonly unit: string })[],
): Promise<StartFailure | undefined> {
  for (const { unit, path, parse } of files) {
    const text = (await link.readFiles([path])).get(path);
    if (!text) continue;
    const [first = "", second = ""] = text.split("\n");
    const { code, message } = parse?.(text) ?? { code: first, message: second };
    if (code) return { unit, code, message };
  }
  return undefined;
}
