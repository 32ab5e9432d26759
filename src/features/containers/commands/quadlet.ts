// The cluster runs only systemd units. When a user submits a Quadlet file, such as app.container, flotillactl has
// Podman's generator on a machine turn it into a service, and submits that.

import { basename, dirname, join } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import type { UnitArgument } from "../../../cli/arguments/unit-args.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { readDropIns, readText } from "../../../cli/units/local-unit.ts";
import { describeWarning, type Warning } from "../../../cli/units/resolve.ts";
import { FlotillaError } from "../../../util/error.ts";
import { plainText } from "../../../util/text-file.ts";
import { refuseSharedNames } from "../decisions/names.ts";
import { isQuadlet, type QuadletFile, quadletsNamedIn } from "../options.ts";

/**
 * Replaces Quadlet files by the services that podman's generator makes of them on a machine of the cluster. Other arguments are
 * unchanged. Files that a Quadlet names are sent along, because a container cannot start without its volume.
 */
export async function generateQuadletArguments(
  client: Client,
  units: readonly UnitArgument[],
  warn: (warning: Warning) => void = (warning) => tell(describeWarning(warning)),
): Promise<UnitArgument[]> {
  const given = units.filter(({ name }) => isQuadlet(name));
  if (given.length === 0) return [...units];

  const found = new Map<string, string>();
  const files: QuadletFile[] = [];
  for (const { name, path } of given) {
    await collect(path, found, files);
    if (!found.has(name)) throw missing(name, path);
  }

  refuseSharedNames([...found.keys()]);
  refuseUnsupported(files);
  for (const { name, text } of files) {
    if (/%h\b/.test(text.replaceAll("%%", ""))) {
      warn({ at: name, message: "%h expands to /root on the machines, not to your home directory" });
    }
  }

  const { units: made, messages } = await client.call("POST /v1/quadlet", { body: { files } });
  for (const message of messages) warn({ at: null, message });

  const services = made.map(({ name, source, text }): UnitArgument => {
    // The path is beside the source, where the service's drop-ins and files are looked for.
    return { name, path: join(dirname(found.get(source) ?? ""), name), template: undefined, rendered: text };
  });
  return [...units.filter(({ name }) => !isQuadlet(name)), ...services];
}

/** The error for a missing file. Only systemd can make an instance of a template's file, so the hint names the template. */
function missing(name: string, path: string): FlotillaError {
  const template = name.replace(/@.+(\.\w+)$/, "@$1");
  const hint =
    template === name ? {} : { hint: `submit ${template}, then start the instance of its service` };
  return new FlotillaError("file-missing", `file ${path} does not exist`, hint);
}

/** Refuses builds and pods. A pod starts its containers outside their services, so no lease could end them for certain. */
function refuseUnsupported(files: readonly QuadletFile[]): void {
  for (const { name, text } of files) {
    const [, build] = /^\s*Image\s*=\s*([^\s/:]+\.build)\s*$/m.exec(text) ?? [];
    if (build !== undefined) {
      throw new FlotillaError(
        "quadlet-invalid",
        `${name} uses ${build}, but .build files are not supported`,
        {
          hint: "run podman build -t NAME on this host, and write Image=localhost/NAME",
        },
      );
    }

    const [, pod] = /^\s*Pod\s*=\s*(\S+)/m.exec(text) ?? [];
    if (pod === undefined) continue;

    throw new FlotillaError("quadlet-pod", `${name} belongs to pod ${pod}, but pods are not supported`, {
      hint: "remove Pod= and put the containers on a shared .network, where they can reach each other by name",
    });
  }
}

/**
 * Collects a file, its drop-ins and the files that it names, without byte-order marks and carriage returns, which podman's generator
 * refuses. `found` maps the name of each file to its path.
 */
async function collect(path: string, found: Map<string, string>, files: QuadletFile[]): Promise<void> {
  const name = basename(path);
  if (found.has(name)) return;

  const text = await readText(path);
  if (text === undefined) return;

  found.set(name, path);
  const dropIns = await readDropIns(`${path}.d`);
  const own = [
    { name, text },
    ...dropIns.map((file) => ({ name: `${name}.d/${file.name}`, text: file.text })),
  ];

  const plain = own.map((file) => ({ ...file, text: plainText(file.text) }));
  files.push(...plain);

  for (const file of plain) {
    for (const other of quadletsNamedIn(file.text)) await collect(join(dirname(path), other), found, files);
  }
}
