// To pin an image from a registry, the leader has one machine pull it, and puts the result into that machine's store of
// artifacts. The other machines then get exactly that image from there. ../commands/image.ts is the client's side.

import type { Leader } from "../../../core/leader/leader.ts";
import { type GivenUnit, readGiven } from "../../../core/leader/requests/given-unit.ts";
import { timedCheck } from "../../../core/leader/requests/turns.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { isEligible, isInstalled } from "../../artifacts/decisions/delivery.ts";
import { filesOf, isUnfitMachine } from "../../artifacts/options.ts";
import { refusalOf } from "../../artifacts/requests.ts";
import { qualify } from "../decisions/compose/images.ts";
import { credentialsOf, wantedImageOf } from "../decisions/pin.ts";
import { bundleOf, type Image, type PinnedImage } from "../options.ts";
import { imageInstaller, type PullFailure, pullImage, saveImage } from "../scripts/image.ts";

interface Resolution {
  readonly machine: string;
  readonly result: Image | PullFailure;
}

/** Podman's message if a tag has images only for other processors. */
const noVariant = /no image found in (manifest list|image index) for architecture/;

/**
 * Resolves the image of a container's service on one machine, and puts it into that machine's store.
 * @throws FlotillaError `image-pull` if no machine can try it, `attachment-invalid`, `artifact-...`
 */
export const resolveImage = (leader: Leader, given: GivenUnit): Promise<Resolution> =>
  leader.artifacts.uses.keepReserved(() => resolve(leader, given));

async function resolve(leader: Leader, given: GivenUnit): Promise<Resolution> {
  const { view, controllers, artifacts } = leader;
  const unit = await timedCheck(leader, [given], () => readGiven(view, given));
  const wanted = wantedImageOf(unit);
  if (!wanted) throw new FlotillaError("request-invalid", `${unit.name} has no image that can be pinned`);

  const secret = credentialsOf(unit);

  // The container may have an auth.json of its own. Podman's message for a malformed file may quote from it.
  const credentials = hasAuths(secret) ? secret : undefined;

  // Always the same order, because the machine that has pulled a tag before downloads only what has changed.
  const reachable = [...view.state.machines.values()]
    .filter(({ id }) => controllers.get(id)?.phase !== "away")
    .sort((a, b) => (a.id < b.id ? -1 : 1));

  const eligible = reachable.filter((machine) => isEligible(view, unit, machine));
  const reasons: string[] = [];
  let refusal: FlotillaError | undefined;

  // A unit may be submitted before any machine can run it.
  for (const { id, address } of eligible.length > 0 ? eligible : reachable) {
    const result = await pullImage(artifacts.storeOf(id), wanted, credentials).catch((error) => {
      reasons.push(`${address}: ${describeError(error)}`);
    });
    if (!result) continue;

    if (!("id" in result)) {
      if (!result.isOnMachine && noVariant.test(result.message)) {
        reasons.push(`${address}: ${result.message}`);
        continue;
      }

      const isRefused = !result.isOnMachine && !result.isUnreachable;
      if (isRefused && secret !== credentials) throw invalidCredentials(unit);
      if (isRefused && credentials !== undefined && needsHelper(credentials, wanted.reference)) {
        throw new FlotillaError("image-pull", `cannot pull ${wanted.reference}: ${result.message}`, {
          at: unit.name,
          hint: "nothing was changed; the credentials file has no password, because Docker keeps it in a helper (credsStore or credHelpers). Create the file with podman login --authfile auth.json REGISTRY",
        });
      }

      return { machine: id, result };
    }

    try {
      await store(leader, id, unit, { ...result, reference: wanted.reference });
      return { machine: id, result };
    } catch (error) {
      if (!isUnfitMachine(error)) throw error;
      refusal ??= error;
    }
  }

  if (refusal) throw refusal;

  throw new FlotillaError(
    "image-pull",
    `no machine can pull ${wanted.reference}\n  ${reasons.join("\n  ") || "no machine is reachable"}`,
    { at: unit.name, hint: "nothing was changed; check flotillactl cluster status, and that Podman works" },
  );
}

function hasAuths(text = ""): boolean {
  try {
    return typeof JSON.parse(text).auths === "object";
  } catch {
    // The parser's message quotes the file.
    return false;
  }
}

/** Whether a valid credentials file leaves the password of an image's registry to a program of the workstation. */
export function needsHelper(credentials: string, reference: string): boolean {
  const { auths, credsStore, credHelpers } = JSON.parse(credentials);
  const [registry = ""] = qualify(reference).split("/");
  const hasPassword = Object.keys(auths ?? {}).some((key) => key.includes(registry) && auths[key]?.auth);
  return Boolean(credHelpers?.[registry] || (credsStore && !hasPassword));
}

const invalidCredentials = ({ name }: Unit): FlotillaError =>
  new FlotillaError("attachment-invalid", "the registry credentials are not a JSON object with auths", {
    at: name,
    hint: "create the file with podman login --authfile auth.json REGISTRY",
  });

/** The image is installed at once, because only an installed image is removed from Podman when no unit uses it. */
async function store({ artifacts }: Leader, machine: string, unit: Unit, image: PinnedImage): Promise<void> {
  const artifact = bundleOf(image);
  const isInUse = artifacts.uses.isInUse(image.id);
  if (!isInUse) for (const hash of filesOf(artifact)) artifacts.uses.reserve(hash);

  const stored = artifacts.facts().artifactsByMachine.get(machine);
  const isComplete = filesOf(artifact).every((hash) => stored?.get(hash)?.size !== undefined);
  if (isComplete && isInstalled(stored, artifact)) return;

  const store = artifacts.storeOf(machine);
  try {
    await saveImage(store, image);
    await imageInstaller.install(store, { artifact, unit });
  } catch (error) {
    const refusal = refusalOf(error, machine, unit.name, artifact);
    if (isInUse) throw refusal;

    for (const hash of filesOf(artifact)) artifacts.uses.release(hash);
    await imageInstaller.uninstall(store, image.id).catch(() => Promise.reject(refusal));
    throw refusal;
  } finally {
    artifacts.retry(image.id, machine);
  }
}
