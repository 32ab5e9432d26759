// The cluster runs only systemd units. When a user submits a Quadlet file, such as app.container, flotillactl has
// Podman's generator on a machine turn it into a service, and submits that.

import { basename, dirname, join, normalize } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import type { UnitArgument } from "../../../cli/arguments/unit-args.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { readDropIns, readText } from "../../../cli/units/local-unit.ts";
import { describeWarning, type Warning } from "../../../cli/units/resolve.ts";
import { attachmentsMax } from "../../../core/unit/attachment.ts";
import { FlotillaError } from "../../../util/error.ts";
import { plainText } from "../../../util/text-file.ts";
import { refuseSharedNames } from "../decisions/names.ts";
import { isQuadlet, type QuadletFile, quadletsNamedIn } from "../options.ts";

/**
 * Replaces Quadlet files by the services that podman's generator makes of them on a machine of the cluster. Other arguments are
 * unchanged. Files that a Quadlet names are sent along, because a container cannot start without its volume. They are looked for
 * beside it, unless `places` has a path for their name.
 */
export async function generateQuadletArguments(
  client: Client,
  units: readonly UnitArgument[],
  warn: (warning: Warning) => void = (warning) => tell(describeWarning(warning)),
  places: ReadonlyMap<string, string> = new Map(),
): Promise<UnitArgument[]> {
  const given = units.filter(({ name }) => isQuadlet(name));
  if (given.length === 0) return [...units];

  // A rendered file counts as lying beside its template.
  const pathOf = ({ name, path }: UnitArgument): string => join(dirname(path), name);
  const rendered = new Map(given.map((unit) => [pathOf(unit), unit.rendered]));
  const read = async (path: string): Promise<string | undefined> =>
    rendered.get(normalize(path)) ?? readText(path);

  const groups: Sources[] = [];
  for (const unit of given) {
    const { name, path } = unit;
    const group = await collect(pathOf(unit), places, read);
    if (!group.has(name)) throw missing(name, path);
    groups.push(group);
  }

  const sources = merge(groups);
  const files = filesOf(sources);
  refuseSharedNames([...sources.keys()]);
  refuseUnsupported(files);

  const services = new Map<string, UnitArgument>();
  for (const batch of batchesOf(groups)) {
    const answer = await client.call("POST /v1/quadlet", { body: { files: filesOf(batch) } });
    for (const message of answer.messages) warn({ at: null, message });

    for (const { name, source, text } of answer.units) {
      // The path is beside the source, where the service's drop-ins and files are looked for.
      const path = join(dirname(sources.get(source)?.path ?? ""), name);
      const origin = given.find((unit) => unit.name === source)?.rendered;
      const quadlet = origin === undefined ? undefined : { name: source, text: origin };
      services.set(name, { name, path, template: undefined, rendered: text, quadlet });
    }
  }

  return [...units.filter(({ name }) => !isQuadlet(name)), ...services.values()];
}

/** Quadlet files by name. `files` are the file itself and its drop-ins. */
type Sources = Map<string, { readonly path: string; readonly files: readonly QuadletFile[] }>;

const filesOf = (sources: Sources): QuadletFile[] => [...sources.values()].flatMap(({ files }) => files);

/** Of two files with the same name, the first one counts. */
function merge(groups: readonly Sources[]): Sources {
  const all: Sources = new Map();
  for (const [name, source] of groups.flatMap((group) => [...group])) all.set(name, all.get(name) ?? source);
  return all;
}

/** Fills requests with whole groups, because the service of a container depends on the files that it names. */
function batchesOf(groups: readonly Sources[]): Sources[] {
  const batches: Sources[] = [];
  for (const group of groups) {
    const joined = merge([...batches.slice(-1), group]);
    if (batches.length > 0 && filesOf(joined).length <= attachmentsMax) batches.splice(-1, 1, joined);
    else batches.push(group);
  }

  return batches;
}

const templateOf = (name: string): string => name.replace(/@.+(\.\w+)$/, "@$1");

/** The error for a missing file. Only systemd can make an instance of a template's file, so the hint names the template. */
function missing(name: string, path: string): FlotillaError {
  const template = templateOf(name);
  const hint =
    template === name ? {} : { hint: `submit ${template}, then start the instance of its service` };
  return new FlotillaError("file-missing", `file ${path} does not exist`, hint);
}

/** Refuses builds and pods. A pod starts its containers outside their services, so no lease could end them for certain. */
function refuseUnsupported(files: readonly QuadletFile[]): void {
  for (const { name, text } of files) {
    const [, build] = /^[ \t]*Image\s*=\s*([^\s/:]+\.build)\s*$/m.exec(text) ?? [];
    if (build !== undefined) {
      throw new FlotillaError(
        "quadlet-invalid",
        `${name} uses ${build}, but .build files are not supported`,
        {
          hint: "run podman build -t NAME on this host, and write Image=localhost/NAME",
        },
      );
    }

    const [, pod] = /^[ \t]*Pod\s*=\s*(\S+)/m.exec(text) ?? [];
    if (pod === undefined) continue;

    throw new FlotillaError("quadlet-pod", `${name} belongs to pod ${pod}, but pods are not supported`, {
      hint: "remove Pod= and put the containers on a shared .network, where they can reach each other by name",
    });
  }
}

/**
 * Collects a file, its drop-ins and the files that it names, without byte-order marks and carriage returns, which podman's generator
 * refuses.
 */
async function collect(
  path: string,
  places: ReadonlyMap<string, string>,
  read: typeof readText,
  found: Sources = new Map(),
): Promise<Sources> {
  const name = basename(path);
  const text = found.has(name) ? undefined : await read(path);
  if (text === undefined) return found;

  const dropIns = await readDropIns(`${path}.d`);
  const own = [
    { name, text },
    ...dropIns.map((file) => ({ name: `${name}.d/${file.name}`, text: file.text })),
  ];

  const files = own.map((file) => ({ ...file, text: plainText(file.text) }));
  found.set(name, { path, files });

  // The generator gives an instance the drop-ins of its template.
  const template = places.get(templateOf(name));
  if (template !== undefined) await collect(template, places, read, found);

  for (const other of files.flatMap((file) => quadletsNamedIn(file.text))) {
    await collect(places.get(other) ?? join(dirname(path), other), places, read, found);
  }

  return found;
}
