import { hostname, userInfo } from "node:os";
import type { Command } from "commander";
import type { VolumeView } from "../../api/contract/volume.ts";
import { FlotillaError } from "../../error.ts";
import { usageError } from "../exit.ts";
import { callMachine } from "../output/machine-name.ts";
import { askFor, print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

interface ReleaseOptions {
  readonly confirmDead?: true;
  readonly confirm?: string;
}

async function release(name: string, options: ReleaseOptions, self: Command): Promise<void> {
  if (!options.confirmDead)
    throw usageError(
      "volume release needs --confirm-dead",
      "it confirms that the owner of the volume is dead",
    );
  const session = await openSession(self);
  const { volumes } = await session.client.volumes();
  const volume = volumes.find((one) => one.driver !== null && one.name === name);
  if (!volume)
    throw new FlotillaError("volume-not-found", `no volume with a driver is called ${name}`, {
      hint: "flotillactl list-volumes shows those there are",
    });
  const owner = volume.problem?.owner ?? undefined;
  if (owner === undefined) throw nobodyElse(volume);
  await insistOn(volume, owner, options.confirm, session);
  const operator = `${process.env["SUDO_USER"] ?? userInfo().username}@${hostname()}`;
  await session.client.releaseVolume(name, { owner, operator });
  print(`Volume ${name} is taken from ${owner} when it is attached the next time`);
}

/** The error if the cluster frees the volume by itself, because a machine of the cluster has it, or nobody. */
function nobodyElse({ name, owners, state }: VolumeView): FlotillaError {
  const [machine] = owners;
  if (machine === undefined)
    return new FlotillaError("volume-not-held", `nobody has volume ${name}, as far as the cluster knows`);
  return new FlotillaError("volume-not-held", `volume ${name} is ${state} on ${callMachine(machine)}`, {
    hint: `if that machine is off, flotillactl machine confirm-dead ${machine.address} frees what it holds`,
  });
}

async function insistOn(
  { name }: VolumeView,
  owner: string,
  given: string | undefined,
  { signal }: Session,
): Promise<void> {
  if (given === undefined)
    tell(
      `Volume ${name} is attached to ${owner}, and nothing proves that ${owner} does not use it.\n` +
        "Is it off, or gone? If it is not, two will write to the volume and spoil its data.",
    );
  const again = given ?? (await askFor("The volume's name again", signal));
  if (again?.trim() === name) return;
  throw new FlotillaError("not-confirmed", `nothing was done: ${name} was not named again`, {
    hint: `type it on the terminal, or give --confirm ${name}`,
  });
}

export function define(command: Command): void {
  command
    .command("release")
    .argument("<volume>", "as list-volumes shows it")
    .description("release a volume whose owner cannot be proven dead, if you confirm it")
    .option("--confirm-dead", "confirms that its owner is dead; required, to prevent mistakes")
    .option("--confirm <name>", "the volume's name again, for scripts; otherwise you are asked")
    .action(release);
}
