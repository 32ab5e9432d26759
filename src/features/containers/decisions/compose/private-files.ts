// Programs such as OpenSSH and PostgreSQL refuse a key that others can read. A file's owner on the client means nothing in a
// container, so a private file is given to the container's user.

import { isWithin, type Mount } from "./mounts.ts";
import { literal } from "./quoting.ts";
import { environmentOf } from "./runtime.ts";
import type { StorageContext } from "./storage.ts";

/**
 * Decides whether a file keeps a private mode in the container, and attaches a warning to the mount if the user may be
 * surprised: when the file becomes readable, or when its owner is a guess.
 */
export function staysPrivate(
  { project, name, service, allMounts }: StorageContext,
  { source, entry, value }: Mount,
  isInDataset: boolean,
): boolean {
  if (!entry?.isPrivate) return false;

  // A file in the dataset exists once, so it has one owner for all services that mount it. If `db` runs as user 999 and
  // `backup` as 1000, it cannot be private for both. Root reads it in any case.
  const showsIt = (one: Mount): boolean => one.kind === "project" && isWithin(source, one.source);
  const names = isInDataset ? [...allMounts].flatMap(([key, all]) => (all.some(showsIt) ? key : [])) : [name];
  const users = names
    .flatMap((key) => project.services.get(key)?.get("user").text()?.split(":")[0] ?? [])
    .filter((user) => user !== "0" && user !== "root");

  const isShared = new Set(users).size > 1;
  if (isShared) {
    value.warn(
      `lets every user of the container read the private file ./${source}, which some programs refuse; services with different users mount it, so give each its own file`,
    );
  } else if (!service.get("user").isSet) {
    value.warn(
      `gives the private file ./${source} to the image's user; if the program switches to another one and cannot read it, set user, or run chmod o+r on the file`,
    );
  }

  return !isShared;
}

/** The arguments of the script's `own_file` that select the owner. */
export function ownerArguments({ project, service, image }: StorageContext): string[] {
  const user = service.get("user").text();
  if (user) return [`--image=${image}`, literal(user)];

  const lists = (key: string, pattern: RegExp): boolean =>
    service
      .get(key)
      .texts()
      .some((one) => pattern.test(one));

  // Such a container stays root, and cannot read the files of other users.
  const staysRoot = lists("cap_drop", /^ALL$/i) && !lists("cap_add", /SETUID$/i);
  const finalUid = staysRoot
    ? "0"
    : /^\d+$/.exec(environmentOf(project, service).get("PUID")?.text ?? "")?.[0];
  return [`--image=${image}`, "-", ...(finalUid ? [finalUid] : [])];
}
