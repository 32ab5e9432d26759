import { type Client, createClient } from "../api/client/client.ts";
import type { Endpoint } from "../api/client/endpoint.ts";
import type { ClientOptions } from "../api/client/sender.ts";
import type { Credentials } from "../core/raft/peer.ts";
import { FlotillaError } from "../util/error.ts";
import { ensureCertificate, type Subject } from "./authority.ts";
import { beginCaRotation, ensureTrust, readIssued, writeIssued } from "./ca-rotation.ts";
import { type ClusterFile, type ListedMachine, operatorAddress } from "./cluster-file.ts";
import type { Rotation, Run } from "./run.ts";
import type { StateDirectory } from "./state-dir.ts";

/** The cluster's certificates, as the state directory keeps them. */
export interface ClusterCredentials {
  readonly operator: Credentials;
  readonly members: ReadonlyMap<string, Credentials>;
}

/** No member can have this name, because it contains a space. So members never take the operator for a member. */
const operatorName = "the operator";

/**
 * Creates certificates that are missing, near their end, or to be rotated. All keys are kept in the state directory, because the
 * CA's key is there anyway. `blank` members get new ones, because the keys of an earlier machine with the same name may be stolen.
 */
export async function ensureCredentials(
  state: StateDirectory,
  file: ClusterFile,
  { rotated, blank }: { readonly rotated: ReadonlySet<Rotation>; readonly blank: ReadonlySet<string> },
  now: Date,
): Promise<ClusterCredentials> {
  if (rotated.has("ca")) await beginCaRotation(state, file.name, now);
  const { issuing, trusted } = await ensureTrust(state, file.name, now);
  const issue = async (as: string, subject: Subject): Promise<Credentials> => {
    const known = rotated.has("certificates") || blank.has(subject.name) ? undefined : readIssued(state, as);
    const issued = issuing ? await ensureCertificate(issuing, subject, known, now) : readIssued(state, as);
    if (!issued)
      throw new FlotillaError(
        "recovery-incomplete",
        `cannot issue a certificate for ${subject.name} until the recovery is complete`,
        {
          hint: "run bootstrap without that member first",
        },
      );
    if (issuing && issued !== known) writeIssued(state, as, issued);
    return { ca: trusted, ...issued };
  };
  const operator = await issue("operator", { name: operatorName, address: undefined });
  const members = new Map<string, Credentials>();
  for (const machine of file.machines)
    if (machine.isMember) members.set(machine.name, await issue(`member-${machine.name}`, machine));
  return { operator, members };
}

/** A client of a member's API, with the operator's certificate. If that member fails later, the client uses `others`. */
export function clientOf(
  { file, clock, signal, jump }: Run,
  { operator: tls }: Pick<ClusterCredentials, "operator">,
  member: ListedMachine,
  others: readonly ListedMachine[] = [],
  more: Pick<ClientOptions, "retryForMs"> = {},
): Client {
  const port = file.memberPort + 1;
  const endpointAt = (host: string): Endpoint => ({ kind: "https", host, port, tls });
  // A member listens on a public address only after the restart with which it gets that address.
  const inner = [member, ...others]
    .filter(({ publicAddress }) => publicAddress)
    .map(({ address }) => address);
  return createClient({
    endpoint: endpointAt(operatorAddress(member)),
    others: [...others.map(operatorAddress), ...inner].map(endpointAt),
    dial: jump?.dial,
    clock,
    signal,
    ...more,
  });
}
