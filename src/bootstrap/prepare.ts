import { readFile } from "node:fs/promises";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { sudoFiles } from "../core/machine/files/files-sudo.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../util/error.ts";
import { keyComment } from "./authorized-keys.ts";
import { switchRelease } from "./changeover.ts";
import { ownNodeIn } from "./member-files.ts";
import type { Assembling } from "./membership.ts";
import { isForRestart, type Preparation, sshKeysOf } from "./plan.ts";
import type { Release } from "./release.ts";
import { forEachMachine, type Run } from "./run.ts";
import { authorizeKeys, controlService, makeSshKey, runStep, takeSshKey, unpack } from "./run-steps.ts";
import type { Site } from "./site.ts";

/**
 * Runs the steps on all machines at once. SSH keys are made first, because every machine must accept those of all members. On a
 * running member the new release is only unpacked, and the other changes wait for its restart.
 */
export async function prepareMachines(
  run: Run,
  sites: readonly Site[],
  { steps, files }: Pick<Assembling, "steps" | "files">,
  release: Release,
): Promise<void> {
  const { file, report } = run;
  const keys = new Map(sites.map(({ machine, survey }) => [machine.name, sshKeysOf(survey)]));
  const stepsOf = (site: Site, isWanted: (step: Preparation) => boolean): Preparation[] =>
    steps.filter((step) => step.on === site.machine.name && isWanted(step));
  const doSteps = async (isWanted: (step: Preparation) => boolean): Promise<void> => {
    const able = sites.filter(({ machine }) => !report.hasFailed(machine.name));
    await forEachMachine(run, able, async (site) => {
      for (const step of stepsOf(site, isWanted)) {
        run.progress(`${step.on}: ${step.what}`);
        await doStep(site, step);
        if (!isForRestart(step, site.survey)) report.changed(step.on, step.what);
      }
    });
  };
  const doStep = async ({ connection, machine, survey }: Site, step: Preparation): Promise<void> => {
    switch (step.kind) {
      case "make-ssh-key":
        keys.get(step.on)?.push(await makeSshKey(connection, keyComment(file.name, step.on), step.isNext));
        return;
      case "take-ssh-key":
        return isForRestart(step, survey) ? undefined : takeSshKey(connection);
      case "bring-node":
        return bringNode(connection, ownNodeIn(survey.prefix));
      case "install":
        await unpack(connection, release);
        return isForRestart(step, survey) ? undefined : switchRelease(connection, release.name);
      case "write": {
        if (isForRestart(step, survey)) return;
        const wanted = files.get(machine.name) ?? [];
        return sudoFiles(connection).write(wanted.filter(({ path }) => step.paths.includes(path)));
      }
      case "authorize":
        return authorizeKeys(
          connection,
          step.members.flatMap((member) =>
            (keys.get(member) ?? []).map((key) => ({ key, comment: keyComment(file.name, member) })),
          ),
        );
      case "enable":
        return controlService(connection, "enable");
      default:
        throw new FlotillaError("internal", `unknown step ${JSON.stringify(step satisfies never)}`);
    }
  };
  await doSteps(({ kind }) => kind === "make-ssh-key");
  await doSteps(({ kind }) => kind !== "make-ssh-key");
}

/** Enough for some 40 MB over a slow connection. */
const LIMIT_MS = 600_000;

let packed: Promise<Buffer> | undefined;

/** Copies the Node of this program to a member. Rejects with "node-unfit" if it does not run there. */
async function bringNode(connection: Connection, path: string): Promise<void> {
  packed ??= readFile(process.execPath).then((bytes) => promisify(gzip)(bytes, { level: 1 }));
  const script = `umask 022; mkdir -p "\${1%/*}"; gunzip >"$1.new"; chmod 755 "$1.new"
"$1.new" --version >/dev/null || { rm -f "$1.new"; exit 1; }; sync -d "$1.new"; mv "$1.new" "$1"`;
  try {
    await runStep(connection, script, [path], { stdin: await packed, limitMs: LIMIT_MS });
  } catch (cause) {
    throw new FlotillaError(
      "node-unfit",
      `the local Node ${process.version} binary does not run on the machine`,
      {
        at: connection.at,
        hint: "install Node 20.10 or later system-wide on the machine, or run bootstrap from Flotilla's Linux package for that architecture, which includes Node",
        cause,
      },
    );
  }
}
