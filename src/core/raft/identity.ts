// A member that ran on another's data, or on an empty log under its old id, could break Raft's guarantees. So each data
// directory has a file that names its member and its cluster. This file creates and checks it.

import { randomBytes, randomUUID } from "node:crypto";
import { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import type { Disk } from "./disk.ts";
import { logName } from "./log-file.ts";

/** Which member of which cluster a data directory belongs to. */
export interface Identity {
  readonly cluster: string;
  /** `NAME.` and 16 random hex digits. Each data directory has its own, so a lost vote is never cast again. */
  readonly id: string;
}

const identityName = "identity.json";
const identitySchema = z.object({ format: z.literal(1), cluster: z.string(), id: z.string() });
const namePattern = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;

/** The member's name in a Raft id, which is also the common name in its certificate. */
export function nameOf(id: string): string {
  const end = id.lastIndexOf(".");
  return end < 0 ? id : id.slice(0, end);
}

/** A new Raft id for the member `name`. */
export function createId(name: string): string {
  if (!namePattern.test(name)) {
    throw new FlotillaError("member-name-invalid", `invalid member name "${name}"`, {
      hint: "use up to 63 letters, digits, '.', '_' and '-'",
    });
  }

  return `${name}.${randomBytes(8).toString("hex")}`;
}

/** The identity of a data directory; undefined: it is empty. Throws "log-missing" if only its log is gone. */
export async function readIdentity(disk: Disk): Promise<Identity | undefined> {
  const [text, log] = [await disk.read(identityName), await disk.read(logName)];
  if (text === undefined) {
    if (log === undefined || log.length === 0) return undefined;

    throw new FlotillaError("identity-missing", "the data directory has a Raft log but no identity file", {
      at: `${disk.path}/${identityName}`,
    });
  }

  const { cluster, id } = identitySchema.parse(JSON.parse(text.toString()));
  if (log !== undefined) return { cluster, id };

  throw new FlotillaError(
    "log-missing",
    `the Raft log of member ${id}, which records its votes, is missing`,
    {
      at: `${disk.path}/${logName}`,
      hint: `remove ${id} from the cluster and add this member again with an empty data directory`,
    },
  );
}

/**
 * The identity of a data directory, created if that is empty. A cluster without a name gets a unique id, because machines
 * tell clusters apart by it. Throws if the directory belongs to another member or cluster.
 */
export async function openIdentity(
  disk: Disk,
  expected: { readonly cluster: string | undefined; readonly name: string },
): Promise<Identity> {
  const found = await readIdentity(disk);
  const { cluster = found?.cluster ?? randomUUID(), name } = expected;
  if (!found) return createIdentity(disk, { cluster, id: createId(name) });
  if (found.cluster !== cluster) throw foreign("cluster", found.cluster, cluster, disk);
  if (nameOf(found.id) !== name) throw foreign("member", nameOf(found.id), name, disk);

  return found;
}

async function createIdentity(disk: Disk, identity: Identity): Promise<Identity> {
  // The log goes first: from now on an identity without a log means that the log was lost.
  await disk.replace(logName, Buffer.alloc(0));
  await disk.replace(identityName, Buffer.from(`${JSON.stringify({ format: 1, ...identity })}\n`));
  return identity;
}

function foreign(what: string, found: string, expected: string, disk: Disk): FlotillaError {
  return new FlotillaError(
    "data-directory-foreign",
    `the data directory belongs to ${what} ${found}, not ${expected}`,
    {
      at: disk.path,
      hint: "correct the configuration, or use a different data directory",
    },
  );
}
