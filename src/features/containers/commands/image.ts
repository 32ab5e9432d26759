// A tag such as `postgres:17` can name different images over time, so a failover could start another version than the
// one that ran. Before the client submits a container, it therefore resolves the tag to one image, and writes that into
// the unit; this is called pinning. The image comes from this host's engine or from a pull on one machine. Start at
// `pinImages`.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { logProgress, showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import type { LocalUnit } from "../../../cli/units/local-unit.ts";
import { submissionOf, type Warning } from "../../../cli/units/resolve.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { checkLocalArtifacts } from "../../artifacts/commands/check.ts";
import { deliverArtifacts } from "../../artifacts/commands/deliver.ts";
import { isUnfitMachine } from "../../artifacts/options.ts";
import { rethrowFor } from "../decisions/compose/hints.ts";
import { credentialsOf, isLocalImage, platformOf, wantedImageOf, withPin } from "../decisions/pin.ts";
import { projectOf } from "../options/compose.ts";
import { isCredentials } from "../options/credentials.ts";
import { type Image, mentionsPin, type PinnedImage, sourceOfGenerated } from "../options.ts";
import type { PullPolicy } from "../state.ts";
import { findLocalImage, type ImageSearch, type LocalImage } from "./image-engine.ts";
import { readPullPolicy } from "./pull-policy.ts";

/** The machine pulls the image, stores it and installs it. Each step may take 15 minutes. */
const PULL_MS = 3 * 900_000;

export interface PinOptions {
  /** The units of the cluster, with their texts. */
  readonly known: readonly UnitView[];
  /** Whether tags are resolved again for the units that the cluster has. */
  readonly isUpdating: boolean;
  /** The services and templates that override the cluster's policy. */
  readonly pullPolicies?: Readonly<Record<string, PullPolicy>> | undefined;
  /** Every reference is resolved again, whatever its policy, and even if it has a digest. */
  readonly isPulling?: boolean;
  /** Undefined: unchanged units of an earlier release are pinned too. Otherwise the command that does so, for a note. */
  readonly repinWith: string | undefined;
  /** No image is copied to further machines, so a machine that cannot take one goes unnoticed. */
  readonly isDryRun?: boolean;
  /** The command starts no unit, so an image may be pushed later. */
  readonly isIdle?: boolean;
  /** Reads the registry credentials for the units of a Compose project. */
  readCredentials?(): Promise<string | undefined>;
  warn(warning: Warning): void;
  onPullFailure?(reference: string, error: FlotillaError): void;
  /** The machines may run an older image of this name, because it could not be looked up or is not pinned. */
  onStale?(reference: string): void;
}

/**
 * Pins the images of the containers among these units, and returns the units in the same order. Changes no unit of the cluster.
 * @throws FlotillaError `image-pull`, `image-unreadable`, `artifact-...`
 */
export async function pinImages<Local extends LocalUnit>(
  session: Session,
  units: readonly Local[],
  options: PinOptions & {
    /** May answer the result with other units, which then get the same images. */
    revise?(pinned: readonly Local[]): Promise<readonly Local[] | undefined>;
  },
): Promise<Local[]> {
  const pin = createPinner(session, options, await readPullPolicy(session.client));
  const results = new Map<string, Local>();

  const pinAll = async (locals: readonly Local[]): Promise<Local[]> => {
    const pinned: Local[] = [];
    for (const local of locals) {
      const key = `${local.unit.name} ${local.unit.text}`;
      const result = results.get(key) ?? { ...local, ...(await pin(local).catch(rethrowFor([local]))) };
      results.set(key, result);
      pinned.push(result);
    }

    return pinned;
  };

  try {
    const pinned = await pinAll(units);
    const revised = await options.revise?.(pinned);
    return revised ? await pinAll(revised) : pinned;
  } finally {
    showProgress(undefined);
  }
}

function createPinner(session: Session, options: PinOptions, defaultPolicy: PullPolicy) {
  const { known, isUpdating, repinWith, warn } = options;
  const present = new Map(known.filter(({ isDestroyed }) => !isDestroyed).map((unit) => [unit.name, unit]));

  /** Each tag is resolved once, so that all units of a command get the same image. */
  const resolved = new Map<string, Promise<Image | undefined>>();
  const delivered = new Map<string, Promise<void>>();
  const localImages = new Map<string, ImageSearch>();

  const findLocal = async (reference: string, kept: Image | undefined): Promise<ImageSearch> => {
    const search = localImages.get(reference) ?? (await findLocalImage(reference, kept?.id, session.signal));
    localImages.set(reference, search);
    return search;
  };

  return async (local: LocalUnit): Promise<Partial<LocalUnit>> => {
    const { unit } = local;

    // An instance of the cluster's template is not changed.
    if (local.filesOf !== undefined) return {};

    const wanted = wantedImageOf(unit);
    if (unit.flotilla.image) refuseEditedSource(local, present.get(unit.name));
    if (!wanted) return {};

    const { reference } = wanted;
    const earlier = present.get(unit.name) ?? present.get(parseUnitName(unit.name).template ?? "");
    const kept = pinAmong([...(earlier ? [earlier] : []), ...present.values()], reference);

    // The unit may have been applied before its image was built.
    const isRepair =
      isUpdating && isLocalImage(reference) && earlier?.hash === unit.hash && failsEverywhere(earlier);

    if (earlier?.hash === unit.hash && repinWith !== undefined && !isRepair) {
      if (!isLocalImage(reference) || (await findLocal(reference, kept)).found) {
        tell(
          `Note: the image of ${unit.name} is not pinned. To pin it, use ${repinWith}; this restarts the unit if it is running.`,
        );
      }

      options.onStale?.(reference);
      return {};
    }

    const key = `${reference} ${targetOf(unit)}`;

    const resolve = async (): Promise<Image | undefined> => {
      if (!isLocalImage(reference)) {
        return pull(session, await withCredentials(local, options), reference, kept, warn);
      }

      const { found, warning, lack: answers } = await findLocal(reference, kept);
      if (warning) warn({ at: unit.name, message: warning });

      const lack = `this host cannot provide it (${answers})`;
      if (!found && !kept && runsOtherTag(earlier, reference) && !(await isOnMachines(session, local))) {
        throw new FlotillaError("image-pull", `the cluster lacks ${reference}, and ${lack}`, {
          at: unit.name,
          hint: "nothing was changed; correct the tag, or build the image",
        });
      }

      if (!found) warn(kept ? keeping(local, kept, lack) : unpinned(local, reference, lack));
      return found ?? kept;
    };

    const own =
      earlier &&
      (!isUpdating || isKept(unit, reference, earlier, options, defaultPolicy)) &&
      pinAmong([earlier], reference);

    try {
      const image = own || (await once(resolved, key, resolve));

      // A lookup that fails returns the very pin that the cluster has.
      if (!image || (!own && image === kept)) {
        options.onStale?.(reference);
      }

      if (!image) return {};

      const pinned = pinnedTo(local, { ...image, reference }, localImages.get(reference)?.found);

      // Now, because the plan depends on whether all machines can take the image.
      if (!options.isDryRun && image.id !== kept?.id && projectOf(unit) === undefined) {
        await once(delivered, key, () => deliver(session, pinned));
      }

      return pinned;
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;

      if (error.code === "image-pull") options.onPullFailure?.(reference, error);
      const wasDelivered = delivered.has(key);
      if (!mayStayUnpinned(unit, earlier, error, { ...options, wasDelivered })) throw error;
      if (isLocalImage(reference) && !(await isOnMachines(session, local))) throw error;

      const reason = `${error.message}; ${error.hint ?? ""}`.replace(/; nothing was changed|; $/g, "");
      warn(unpinned(local, reference, reason));
      options.onStale?.(reference);
      return {};
    }
  };
}

const failsEverywhere = ({ observed }: UnitView): boolean =>
  observed.length > 0 && observed.every(({ active, isCrashing }) => active === "failed" || isCrashing);

/** Such a unit gets its images from this host, so a missing tag would only stop it. */
function runsOtherTag(earlier: UnitView | undefined, reference: string): boolean {
  const withoutTag = (name = ""): string => name.replace(/:[^/]*$/, "");
  return (
    earlier?.desired === "launched" &&
    mentionsPin(earlier.text ?? "") &&
    withoutTag(parseKnown(earlier).flotilla.image?.reference) === withoutTag(reference)
  );
}

/** Machines of different kinds may get different images for one reference, even if it has a digest. */
const targetOf = (unit: Unit): string =>
  JSON.stringify([platformOf(unit), unit.fleet.machineId, unit.fleet.metadata]);

function isKept(
  unit: Unit,
  reference: string,
  earlier: UnitView,
  { pullPolicies = {}, isPulling }: PinOptions,
  defaultPolicy: PullPolicy,
): boolean {
  if (isPulling || isLocalImage(reference)) return false;

  const policy = pullPolicies[parseUnitName(unit.name).template ?? unit.name] ?? defaultPolicy;
  const isFixed = reference.includes("@sha256:") || policy === "missing";
  return isFixed && targetOf(parseKnown(earlier)) === targetOf(unit);
}

function once<T>(results: Map<string, Promise<T>>, key: string, work: () => Promise<T>): Promise<T> {
  const result = results.get(key) ?? work();
  results.set(key, result);
  return result;
}

function pinnedTo(local: LocalUnit, image: PinnedImage, here: LocalImage | undefined): LocalUnit {
  // The warnings keep the line numbers of the text that the generator wrote.
  const { name, text, attachments, warnings } = local.unit;
  const unit = { ...parseUnit(name, withPin(text, image), local.source, attachments), warnings };
  return { ...local, unit, ...(here?.id === image.id && { findBundleFile: here.pathOf }) };
}

async function deliver(session: Session, local: LocalUnit): Promise<void> {
  const candidates = [{ name: local.unit.name, known: undefined, local }];
  await checkLocalArtifacts(candidates);
  await deliverArtifacts(session, candidates);
}

/** A Quadlet file without a pinned image runs as long as its own machine can get the image. That has to keep working. */
function mayStayUnpinned(
  unit: Unit,
  earlier: UnitView | undefined,
  error: FlotillaError,
  { isIdle, wasDelivered }: { readonly isIdle?: boolean; readonly wasDelivered: boolean },
): boolean {
  if (projectOf(unit) !== undefined) return false;

  const wasPinned = mentionsPin(earlier?.text ?? "");
  if (error.code === "image-pull") return isIdle === true && !wasPinned && earlier?.desired !== "launched";
  if (error.code === "artifact-no-space") return !wasPinned;

  // If the pull is refused for this reason, no machine can run the image. Without a pin, the credentials are not used.
  return isUnfitMachine(error) && wasDelivered && !(wasPinned && credentialsOf(unit) !== undefined);
}

/** The unit as it is sent for a pull, which stores nothing. */
async function withCredentials(local: LocalUnit, { readCredentials }: PinOptions): Promise<LocalUnit> {
  const { unit, files } = local;
  const declared = unit.attachments.find(isCredentials)?.name;
  if (projectOf(unit) === undefined || files.some(({ name }) => name === declared)) return local;

  const text = await readCredentials?.();
  if (text === undefined) return local;

  return {
    ...local,
    unit: declared ? unit : { ...unit, text: `${unit.text}\n[X-Flotilla]\nSecret=auth.json\n` },
    files: [...files, { kind: "file", name: declared ?? "auth.json", text }],
  };
}

const requestPull = ({ client }: Session, local: LocalUnit) =>
  client.call("POST /v1/images", {
    body: { unit: submissionOf({ name: local.unit.name, known: undefined, local }) },
    serverWaitMs: PULL_MS,
  });

/** Whether the machines have got a local image by other means. */
async function isOnMachines(session: Session, local: LocalUnit): Promise<boolean> {
  const { result } = await requestPull(session, local);
  return "id" in result || result.isOnMachine;
}

/** In an exported directory the service is the definition, which a user who edits the Quadlet file does not expect. */
function refuseEditedSource({ unit }: LocalUnit, known: UnitView | undefined): void {
  const source = sourceOfGenerated(unit.text);
  const textIn = (files: UnitView["files"] = []) => files.find(({ name }) => name === source)?.text;
  if (known?.text !== unit.text || textIn(known.files) === textIn(unit.attachments)) return;

  throw new FlotillaError("quadlet-invalid", `the change of ${source} would have no effect`, {
    at: unit.name,
    hint: `nothing was changed; delete ${unit.name} beside it, so that it is generated again`,
  });
}

function pinAmong(units: readonly UnitView[], reference: string): PinnedImage | undefined {
  for (const unit of units) {
    const { text = "" } = unit;
    if (!text.includes(reference) || !mentionsPin(text)) continue;

    const { image } = parseKnown(unit).flotilla;
    if (image?.reference === reference) return image;
  }

  return undefined;
}

/** Undefined: the machines have the image by other means, so the unit stays unpinned. */
async function pull(
  session: Session,
  local: LocalUnit,
  reference: string,
  kept: PinnedImage | undefined,
  warn: PinOptions["warn"],
): Promise<Image | undefined> {
  logProgress();
  showProgress(`pulling ${reference}`);

  const { name } = local.unit;
  const { machine, result } = await requestPull(session, local);
  if ("id" in result) return result;

  const problem = `${callMachine(machine)} cannot pull it: ${result.message}`;
  if (kept && result.isUnreachable) {
    warn(keeping(local, kept, problem));
    return kept;
  }

  if (!kept && result.isOnMachine) {
    warn(unpinned(local, reference, problem));
    return undefined;
  }

  throw new FlotillaError(
    "image-pull",
    `cannot pull ${reference} on ${callMachine(machine)}: ${result.message}`,
    {
      at: name,
      hint: result.isUnreachable
        ? "nothing was changed; check that the machine can reach the registry"
        : "nothing was changed; check the name. A private image needs Secret=auth.json, and one of this host must be named localhost/NAME",
    },
  );
}

const unpinned = ({ unit }: LocalUnit, reference: string, reason: string): Warning => ({
  at: unit.name,
  message: `${reference} is not pinned, so each machine needs its own copy: ${reason}`,
});

const keeping = ({ unit }: LocalUnit, { reference, id }: PinnedImage, reason: string): Warning => ({
  at: unit.name,
  message: `${reference} stays at sha256:${id.slice(0, 12)}: ${reason}`,
});
