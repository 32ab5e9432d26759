import { ensureAuthority, type Issued } from "./authority.ts";
import type { StateDirectory } from "./state-dir.ts";

/*
 * A new CA replaces the old one in three passes over the members. First all members trust both CAs. Then each member gets a
 * certificate of the new CA. Last, no member trusts the old CA any more. A pass ends when every member has its new files. Until the
 * last pass, `ca.crt` holds both CAs, so that clients can always reach every member.
 */
const stageFile = "succession";
const next = "ca-next";

/** The CAs that the members trust, and the one that signs new certificates. */
export interface Trust {
  /** Undefined in the first pass of a recovery: the old key is lost, and nobody trusts the new one yet. */
  readonly issuing: Issued | undefined;
  readonly trusted: string;
}

/** Creates the next CA, unless a rotation has already begun. */
export async function beginCaRotation(state: StateDirectory, cluster: string, now: Date): Promise<void> {
  if (state.read(stageFile) !== undefined) return;
  writeIssued(state, next, await ensureAuthority(cluster, undefined, now));
  state.write(stageFile, "trust");
}

/** Begins a rotation away from CAs whose keys are lost. `trusted` has the contents of each member's ca.crt. */
export async function beginCaReplacement(
  state: StateDirectory,
  cluster: string,
  trusted: readonly string[],
  now: Date,
): Promise<void> {
  for (const file of [stageFile, "ca.key"]) state.remove(file);
  // The members differ if the directory was lost during a rotation.
  state.write("ca.crt", [...new Set(trusted.flatMap(certificatesIn))].join("\n"));
  await beginCaRotation(state, cluster, now);
}

/** The CAs for the present pass. Creates a CA if there is none, and renews it when its end is near. */
export async function ensureTrust(state: StateDirectory, cluster: string, now: Date): Promise<Trust> {
  const old = readIssued(state, "ca");
  const known = state.read("ca.crt");
  const heir = readIssued(state, next);
  const stage = state.read(stageFile);
  if (stage === undefined || known === undefined || !heir) {
    const authority = await ensureAuthority(cluster, old, now);
    if (authority !== old) writeIssued(state, "ca", authority);
    return { issuing: authority, trusted: authority.cert };
  }
  const outgoing = certificatesIn(known).filter((cert) => cert !== heir.cert.trim());
  const trusted = [...outgoing, heir.cert].join("\n");
  if (trusted !== known) state.write("ca.crt", trusted);
  return { issuing: stage === "trust" ? old && { ...old, cert: outgoing[0] ?? old.cert } : heir, trusted };
}

export const isCaRotating = (state: StateDirectory): boolean => state.read(stageFile) !== undefined;

/** Begins the next pass. Every member must have the files of the present one. */
export function advanceCaRotation(state: StateDirectory): void {
  if (state.read(stageFile) === "trust") state.write(stageFile, "issue");
  else {
    const heir = readIssued(state, next);
    if (heir) writeIssued(state, "ca", heir);
    for (const file of [stageFile, `${next}.crt`, `${next}.key`]) state.remove(file);
  }
}

export function readIssued(state: StateDirectory, name: string): Issued | undefined {
  const [cert, key] = [state.read(`${name}.crt`), state.read(`${name}.key`)];
  return cert === undefined || key === undefined ? undefined : { cert, key };
}

export function writeIssued(state: StateDirectory, name: string, { cert, key }: Issued): void {
  state.write(`${name}.key`, key);
  state.write(`${name}.crt`, cert);
}

const certificatesIn = (pem: string): string[] =>
  pem.match(/-----BEGIN[\s\S]*?-----END CERTIFICATE-----/g) ?? [];
