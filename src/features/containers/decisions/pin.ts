// To pin an image is to change a container's service so that it runs exactly one image, whatever its tag names later.
// This file finds the image in the generated `podman run` line, and rewrites the text in both directions.
// ../commands/image.ts chooses the image.

import { type Assignment, type Entry, parseUnitFile, serializeUnitFile } from "../../../core/unit/file.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { artifactPath } from "../../artifacts/options.ts";
import { isCredentials } from "../options/credentials.ts";
import { bundleOf, isContainer, isImageReference, type PinnedImage } from "../options.ts";
import { START_WORD } from "./start-line.ts";

/** The image that a generated service names. */
export interface WantedImage {
  readonly reference: string;
  /** The value of Podman's --platform. */
  readonly platform: string | undefined;
}

/** Such an image is in no registry. */
export const isLocalImage = (reference: string): boolean => reference.startsWith("localhost/");

/** An image ID, a Quadlet file, or a transport of containers-transports(5). */
const isNoName =
  /^(sha256:.*|[\da-f]{12,64}|.*\.(image|build)|(containers-storage|dir|docker-archive|docker-daemon|oci|oci-archive):.*)$/;

/** Options with which the user has decided how each machine pulls. */
const ownPull =
  /^--(pull(?!=missing)|arch|os|variant|authfile|creds|cert-dir|tls-verify|decryption-key)(=|$)/;

const wordsIn = (values: readonly Assignment[]): string[] =>
  values.flatMap(({ value }) => splitWords(value, "drop") ?? []);

export function platformOf(unit: Unit): string | undefined {
  const words = wordsIn(listOf(contextOf(unit), "X-Container", "PodmanArgs"));
  return /(?:^| )--platform[= ]([\w/.-]+)/.exec(words.join(" "))?.[1];
}

/** The image to pin. Undefined: the unit is not a container, is pinned already, or gets its image in a way of its own. */
export function wantedImageOf(unit: Unit): WantedImage | undefined {
  if (unit.flotilla.image || !isContainer(unit.text)) return undefined;

  const ctx = contextOf(unit);
  const own = (key: string): Assignment[] => listOf(ctx, "X-Container", key);
  const reference = wordsIn(own("Image")).at(-1) ?? "";

  const isLeftAlone =
    (own("Pull").at(-1)?.value ?? "missing") !== "missing" ||
    wordsIn(own("PodmanArgs")).some((word) => ownPull.test(word)) ||
    // The first replaces images behind the cluster's back. The others may select another storage, or other credentials.
    ["AutoUpdate", "GlobalArgs"].some((key) => own(key).length > 0) ||
    listOf(ctx, "Service", "User").some(({ value }) => !/^(root|0)$/.test(value)) ||
    wordsIn(listOf(ctx, "Service", "Environment")).some((word) =>
      /^(REGISTRY_AUTH_FILE|CONTAINERS_STORAGE_CONF)=/.test(word),
    );
  if (isLeftAlone || !isImageReference(reference) || isNoName.test(reference)) return undefined;

  return findImage(unit.text, reference) && { reference, platform: platformOf(unit) };
}

/** The place of the image in `podman run`. Options before it and the words of Exec= after it may have the same text. */
function findImage(
  text: string,
  reference: string,
): { readonly line: number; readonly at: number } | undefined {
  const all = parseUnitFile(text, reference).entries.filter((entry) => entry.kind === "assignment");

  const last = (section: string, key: string): Assignment[] =>
    all.filter((one) => one.section === section && one.key === key).slice(-1);

  const usesInCommand = wordsIn(last("X-Container", "Exec")).filter((word) => word === reference).length;
  const [start] = last("Service", "ExecStart");
  const words = [...(start?.text.matchAll(START_WORD) ?? [])];
  const at = words.filter(([word]) => word === reference).at(-1 - usesInCommand)?.index;

  return start && at !== undefined ? { line: start.line, at } : undefined;
}

/** The script in an installed image that loads it into Podman, and removes it from there. */
const loaderName = "podman.sh";

/** Somebody may have pruned the image since it was installed. */
const loadingLine = (image: PinnedImage): string =>
  `ExecStartPre=-/bin/sh ${artifactPath(bundleOf(image))}/${loaderName} load\n`;

const pinOption = /^PinnedImage=(.*\\\n)*.*\n/m;

function pinLine({ reference, id, layers, volumes = [] }: PinnedImage): string {
  const paths = volumes.map((path) => encodeURI(path).replaceAll("%", "%%"));
  const words = [reference, ...[id, ...layers].map((hash) => `sha256:${hash}`), ...paths];
  return `PinnedImage=${words.join(" \\\n  ")}\n`;
}

/** The text of a service for which `wantedImageOf` has a result, changed so that it runs exactly this image. */
export function withPin(text: string, image: PinnedImage): string {
  const { reference, id } = image;
  const place = findImage(text, reference);
  const file = parseUnitFile(text, reference);

  // The script of a Compose project fills new volumes from the image.
  const isFilling = ({ text }: Entry): boolean =>
    /^ExecStartPre=\S+ \S+\.prepare\.sh /.test(text) && text.includes(` --image=${reference} `);

  const firstUse = file.entries.find((entry) => isFilling(entry) || entry.line === place?.line);
  const entries = file.entries.map((entry) => {
    const load = entry === firstUse ? loadingLine(image) : "";
    if (isFilling(entry)) {
      return {
        ...entry,
        text: load + entry.text.replace(` --image=${reference} `, ` --image=sha256:${id} `),
      };
    }

    if (entry.line !== place?.line) return entry;
    const [before, after] = [entry.text.slice(0, place.at), entry.text.slice(place.at + reference.length)];
    return { ...entry, text: `${load}${before}--pull=never sha256:${id}${after}` };
  });

  const section = entries.findLast(({ kind }) => kind === "section")?.text.trim();
  const head = section === "[X-Flotilla]" ? "" : "\n[X-Flotilla]\n";
  return `${serializeUnitFile({ ...file, entries }).trimEnd()}\n${head}${pinLine(image)}`;
}

/** The inverse of `withPin`, for a generated service. */
export function withoutPin({ text, flotilla: { image } }: Unit): string {
  if (!image) return text;

  return text
    .replace(loadingLine(image), "")
    .replaceAll(` --image=sha256:${image.id} `, ` --image=${image.reference} `)
    .replace(`--pull=never sha256:${image.id}`, image.reference)
    .replace(pinOption, "");
}

export const credentialsOf = ({ attachments }: Unit): string | undefined =>
  attachments.find(isCredentials)?.text;

/** The text of a pinned service or of its Quadlet file, with another image. */
export const withOtherImage = (text: string, from: PinnedImage, to: PinnedImage): string =>
  text
    .replace(pinOption, () => pinLine(to))
    .replaceAll(from.id, to.id)
    .replaceAll(` --image=${from.reference} `, ` --image=${to.reference} `)
    .replace(`\nImage=${from.reference}\n`, `\nImage=${to.reference}\n`);
