// The command `flotillactl volume`. Its subcommand `release` takes a volume from a machine whose death the cluster
// cannot prove. That can corrupt the volume, so the user has to confirm it.

import { hostname, userInfo } from "node:os";
import type { Command } from "commander";
import { usageError } from "../../../cli/exit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { askFor, print, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { expectAbsent } from "../../../core/absence/workstation.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { VolumeView } from "../routes/contract.ts";

interface ReleaseOptions {
  readonly confirmDead?: true;
  readonly confirm?: string;
}

async function release(name: string, options: ReleaseOptions, self: Command): Promise<void> {
  if (!options.confirmDead) {
    throw usageError(
      "volume release requires --confirm-dead",
      "use this option only if you are sure that the volume's owner is powered off",
    );
  }

  const session = await openSession(self);
  const { volumes } = await session.client.call("GET /v1/volumes");
  const volume = volumes.find((one) => one.driver !== null && one.name === name);
  if (!volume) {
    throw new FlotillaError("volume-not-found", `volume ${name} does not exist or has no driver`, {
      hint: "run flotillactl list-volumes to see all volumes",
    });
  }

  const owner = volume.problem?.owner ?? undefined;
  if (owner === undefined) throw noOwnerError(volume);

  await confirmRelease(volume, owner, options.confirm, session);
  await expectAbsent(
    session,
    ({ id, address }) => [id, address].includes(owner),
    `it may still write to ${name}`,
  );

  const operator = `${process.env["SUDO_USER"] ?? userInfo().username}@${hostname()}`;
  await session.client.call("POST /v1/volumes/:name/release", { path: { name }, body: { owner, operator } });
  print(`Volume ${name} will be detached from ${owner} before it is next attached`);
}

/** The error for a volume that has no owner, or whose owner is a machine of the cluster, which the cluster releases itself. */
function noOwnerError({ name, owners, state }: VolumeView): FlotillaError {
  const [machine] = owners;
  if (machine === undefined) return new FlotillaError("volume-not-held", `volume ${name} has no known owner`);

  return new FlotillaError("volume-not-held", `volume ${name} is ${state} on ${callMachine(machine)}`, {
    hint: `if that machine is powered off, run flotillactl machine confirm-dead ${machine.address} to release its volumes`,
  });
}

async function confirmRelease(
  { name }: VolumeView,
  owner: string,
  given: string | undefined,
  { signal }: Session,
): Promise<void> {
  if (given === undefined) {
    tell(
      `Volume ${name} is attached to ${owner}, which may still be using it.\n` +
        "Make sure that this host is powered off. Otherwise two hosts will write to the volume and corrupt its data.",
    );
  }

  const again = given ?? (await askFor("Type the volume name to confirm", signal));
  if (again?.trim() === name) return;

  throw new FlotillaError("not-confirmed", `nothing was changed: the volume name ${name} was not confirmed`, {
    hint: `type the name at the prompt, or use --confirm ${name}`,
  });
}

export function define(command: Command): void {
  command
    .command("release")
    .argument("<volume>", "volume name, as shown by list-volumes")
    .description("force the release of a volume whose owner cannot be proven dead")
    .option("--confirm-dead", "confirm that the owner is powered off (required)")
    .option("--confirm <name>", "repeat the volume name to skip the confirmation prompt")
    .action(release);
}
