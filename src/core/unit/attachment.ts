// A unit can bring other files along: drop-ins, and files that its processes read, such as an environment file. They
// are stored in the replicated state with the unit, so this file limits their names, number and size.

import { FlotillaError } from "../../util/error.ts";

/** A file that is installed and removed together with a unit: either a drop-in, or a file that the unit's processes read. */
export interface Attachment {
  readonly kind: "drop-in" | "file";
  /** `10-limits.conf`, `app.env`, or `conf.d/a.conf` for a file of a directory. */
  readonly name: string;
  readonly text: string;
  /** Permission bits on the machine. */
  readonly mode: number;
  /** Its text is never shown, and no visible hash includes it. */
  readonly isSecret: boolean;
}

export const dropInMode = 0o644;

/** Only for root, unless the unit says otherwise. systemd reads EnvironmentFile= and LoadCredential= as root. */
export const fileMode = 0o600;

/** The limit for one unit, whose files travel in one log entry and are kept in the state. */
export const attachmentsMax = 64;

/** In bytes, of all attachments of one unit together. */
export const attachmentBytesMax = 256 * 1024;

/** Handlers of the log call this, so the order of keys must go on counting. */
export const isSameFiles = (one: readonly Attachment[], other: readonly Attachment[]): boolean =>
  JSON.stringify(one) === JSON.stringify(other);

/** Whether a file can be attached under this name. */
export const isFileName = (name: string): boolean => /^\.?[\w@+-][\w.@+-]*$/.test(name);

/** The name under which File= or Secret= lists an attached file: its own, or that of its topmost directory. */
export const listedName = (name: string): string => name.replace(/\/.*/s, "");

/** A drop-in that sorts after this one would override what the cluster adds (lease.md, rule 13). */
const lastDropIn = "zz-flotilla.conf";

/** @throws FlotillaError `attachment-invalid`, `attachment-too-large`, with `at` as `app.service.d/x.conf` */
export function checkAttachments(unit: string, attachments: readonly Attachment[]): void {
  for (const each of attachments) checkName(unit, each);

  const bytes = attachments.reduce((sum, { text }) => sum + Buffer.byteLength(text), 0);
  if (attachments.length > attachmentsMax || bytes > attachmentBytesMax) {
    throw new FlotillaError(
      "attachment-too-large",
      `${unit} has ${attachments.length} attached files with ${bytes} bytes; the limit is ${attachmentsMax} files and ${attachmentBytesMax} bytes`,
      { at: unit, hint: "keep large files on the machines, or on the storage that the unit mounts" },
    );
  }

  const keys = new Set(attachments.map(({ kind, name }) => `${kind} ${name}`));
  const isDirectory = ({ name }: Attachment): boolean =>
    attachments.some((other) => other.name.startsWith(`${name}/`));

  if (keys.size < attachments.length || attachments.some((one) => one.kind === "file" && isDirectory(one))) {
    throw new FlotillaError("attachment-invalid", "the same file is attached twice", { at: unit });
  }
}

function checkName(unit: string, attachment: Attachment): void {
  const { kind, name } = attachment;

  const refuse = (message: string, hint: string) => {
    throw new FlotillaError("attachment-invalid", message, { at: placeOfAttachment(unit, attachment), hint });
  };

  // systemd ignores hidden drop-ins. On a machine, a file is .NAME.new while it is being written.
  const isReserved = (part: string): boolean =>
    part.startsWith(".") && (kind === "drop-in" || part.endsWith(".new"));

  const parts = kind === "file" ? name.split("/") : [name];
  if (!parts.every(isFileName) || name.length > 201 || parts.some(isReserved)) {
    refuse(
      `${JSON.stringify(name)} is not a valid file name`,
      "use letters, digits and _ . @ + -; a drop-in must not be hidden, and .NAME.new is reserved",
    );
  }

  if (attachment.text.includes("\0")) {
    refuse("the file is not a text file", "encode it, for example as base64");
  }

  if (kind !== "drop-in") return;

  if (!name.endsWith(".conf")) refuse("systemd reads only drop-ins that end in .conf", "rename the file");
  if (attachment.isSecret) {
    refuse(
      "a drop-in cannot be secret",
      "put the secret in a separate file and list it with Secret= in [X-Flotilla]",
    );
  }

  if (name >= lastDropIn) {
    refuse(
      `the drop-in would sort after ${lastDropIn}, which must be last`,
      "rename the file, for example to 50-x.conf",
    );
  }
}

/** The path for messages, relative to the unit file. */
export const placeOfAttachment = (unit: string, { kind, name }: Pick<Attachment, "kind" | "name">): string =>
  kind === "drop-in" ? `${unit}.d/${name}` : name;

/** Drop-ins in the order in which systemd reads them. */
export const dropInsOf = (attachments: readonly Attachment[]): Attachment[] =>
  attachments.filter(({ kind }) => kind === "drop-in").sort((a, b) => (a.name < b.name ? -1 : 1));

/**
 * The unit file and its drop-ins as one text, which means the same to systemd. The empty line between them ends a line that a
 * backslash would continue.
 */
export const wholeText = (text: string, attachments: readonly Attachment[] = []): string =>
  [text, ...dropInsOf(attachments).map((each) => each.text)].join("\n\n");

/** Sorted by name, so that equal sets have equal text on every member. */
export const sorted = (attachments: readonly Attachment[]): Attachment[] =>
  [...attachments].sort((a, b) => (a.kind + a.name < b.kind + b.name ? -1 : 1));
