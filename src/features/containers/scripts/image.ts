// Container images travel between machines as artifacts, so that a failover needs no registry. This file has Podman
// pull an image, save it into the machine's artifact store, and load it from there.

import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { BundleInstaller } from "../../artifacts/scripts/bundles.ts";
import type { ArtifactStore } from "../../artifacts/scripts/store.ts";
import { platformOf, type WantedImage } from "../decisions/pin.ts";
import { type Image, imageBundleName, volumesIn } from "../options.ts";

/** Each image that Flotilla has loaded has a tag in this repository, which also protects it from `podman image prune`. */
const values = { REPOSITORY: "localhost/flotilla" };

const run = (store: ArtifactStore, words: readonly string[], stdin = ""): Promise<string> =>
  store.run(
    shellScript("features/containers/scripts/pull.sh") +
      shellScript("features/containers/scripts/image.sh", values),
    words,
    Buffer.from(stdin),
  );

export const imageInstaller: BundleInstaller = {
  name: imageBundleName,
  install: async (store, { artifact: { hash, parts }, unit }) => {
    // A container that names its platform may rely on emulation.
    const processor = platformOf(unit) === undefined ? "native" : "any";
    const loader = shellScript("features/containers/scripts/podman.sh", values);
    await run(store, ["install", processor, hash, ...parts], loader);
  },
  uninstall: async (store, hash) => void (await run(store, ["unload", hash])),
};

export interface PullFailure {
  readonly message: string;
  /** The registry did not answer, as opposed to refusing the request. */
  readonly isUnreachable: boolean;
  /** The machine has an image of that name, which did not come from the cluster. */
  readonly isOnMachine: boolean;
}

const unreachable =
  /pinging container registry|dial tcp|timeout|timed out|connection re|unexpected EOF|toomanyrequests|status( code)?:? (429|5\d\d)\b/i;

/** The name that Docker would pull. */
function dockerNameOf(reference: string): string {
  if (!reference.includes("/")) return `docker.io/library/${reference}`;
  return /^([^/.:]*[.:][^/]*|localhost)\//.test(reference) ? reference : `docker.io/${reference}`;
}

/** Has Podman pull an image, which is cheap if it has the image already. The machine's tags stay as they are. */
export async function pullImage(
  store: ArtifactStore,
  { reference, platform = "" }: WantedImage,
  credentials: string | undefined,
): Promise<Image | PullFailure> {
  const output = await run(store, ["pull", reference, dockerNameOf(reference), platform], credentials);
  const [, outcome, message = ""] = /^(pulled|present|absent) (.*)$/m.exec(output) ?? [];
  const [id, ...layers] = message.match(/[\da-f]{64}/g) ?? [];
  const [, volumes = "null"] = /^volumes (.*)$/m.exec(output) ?? [];

  if (outcome === "pulled" && id !== undefined) return { id, layers, ...volumesIn(JSON.parse(volumes)) };
  if (outcome === "present" || outcome === "absent") {
    return { message, isUnreachable: unreachable.test(message), isOnMachine: outcome === "present" };
  }

  throw new FlotillaError("artifact-failed", `unexpected output: ${output.slice(0, 200)}`);
}

/** Puts the files of an image that Podman has into the store. */
export const saveImage = async (store: ArtifactStore, { id, layers }: Image): Promise<void> =>
  void (await run(store, ["save", id, ...layers]));
