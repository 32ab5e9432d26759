// `flotillactl member` adds and removes members by hand, and transfers the leadership. Bootstrap does the same from
// cluster.toml, so these commands are mainly for repairs.

import type { Command } from "commander";
import { expiryWarning } from "../../api/contract/expiry.ts";
import type { MemberView } from "../../api/contract/member.ts";
import { expectAbsent } from "../../core/absence/workstation.ts";
import { FlotillaError } from "../../util/error.ts";
import { addListing, type Listing } from "../output/listing.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

const listing: Listing<MemberView> = {
  columns: {
    member: (member) => member.id,
    address: (member) => member.address,
    role: (member) => member.role,
    voter: (member) => String(member.isVoter),
    status: ({ status, lag }) => (status === "behind" ? `behind by ${lag}` : status),
    version: (member) => member.version ?? "",
    format: (member) => String(member.format ?? ""),
    certificate: (member) => member.certificateEnds?.slice(0, 10) ?? "",
  },
  fields: "member,address,role,voter,status,version,certificate",
  rows: async (client) => [...(await client.call("GET /v1/members")).members],
  order: (member) => member.id,
  notes: (members) =>
    members.flatMap(({ id, certificateEnds }) => {
      const endsMs = certificateEnds === null ? null : Date.parse(certificateEnds);
      return expiryWarning(`the certificate of ${id}`, endsMs, Date.now()) ?? [];
    }),
  toJson: ({ id, isVoter, ...more }) => ({
    member: id,
    voter: isVoter,
    ...more,
  }),
};

/** Finds a member by its id or its name. An id is `NAME.` and random digits. */
async function findMember({ client }: Session, given: string): Promise<MemberView> {
  const { members } = await client.call("GET /v1/members");
  const found = members.find(({ id }) => id === given || id.slice(0, id.lastIndexOf(".")) === given);
  if (found) return found;

  throw new FlotillaError("member-not-found", `member ${given} not found`, {
    hint: "run flotillactl member list to see all members",
  });
}

/** A member whose machine the cluster still reaches, for example after the loss of its disk, is down for another reason. */
async function expectMachineAbsent(session: Session, member: string): Promise<void> {
  await expectAbsent(
    session,
    (machine) => machine.member === member,
    "its member may only be cut off, and was not removed",
  );
}

/** Secrets that every member knows: secret files of units, and the tokens that clients send to it. */
async function knownTo({ client }: Session): Promise<string[]> {
  const [{ tokens }, { units }] = await Promise.all([
    client.call("GET /v1/tokens"),
    client.units({ text: true }),
  ]);

  const secrets = units.flatMap(({ name, files = [] }) =>
    files.flatMap((file) => (file.text === undefined ? [`${file.name} of ${name}`] : [])),
  );
  return [...tokens.map(({ name }) => `token ${name}`), ...secrets];
}

export function define(member: Command): void {
  addListing(
    member.command("list").description("list the members with their role, status and version"),
    listing,
  );

  member
    .command("add")
    .argument("<id>", "member ID, as printed by flotillad identify on the new member")
    .argument("<address>", "HOST:PORT that the other members connect to")
    .description("add a member; it becomes a voter once it has caught up")
    .action(async (id: string, address: string, _options, self: Command) => {
      const { client } = await openSession(self);
      await client.call("POST /v1/members", { body: { id, address } });
      print(`Member ${id} added`);
    });

  member
    .command("remove")
    .argument("<member>", "member ID or name")
    .description(
      "permanently remove a member and revoke its certificate and SSH key; its data directory cannot be reused",
    )
    .option("--keep-keys", "do not revoke the certificate and SSH key, so that the machine can rejoin")
    .action(async (given: string, { keepKeys = false }: { readonly keepKeys?: boolean }, self: Command) => {
      const session = await openSession(self);
      const { id, status } = await findMember(session, given);
      if (status === "down") {
        await expectMachineAbsent(session, id);
      }

      const known = await knownTo(session);
      await session.client.call("DELETE /v1/members/:id", {
        path: { id },
        query: { revoke: !keepKeys || undefined },
      });

      print(`Member ${id} removed`);
      if (keepKeys || known.length === 0) return;

      tell("If the member's disk may have been compromised, also rotate these secrets:");
      for (const line of known) tell(`  ${line}`);
    });

  member
    .command("transfer")
    .argument("<member>", "member ID or name")
    .description("transfer leadership to a member")
    .action(async (given: string, _options, self: Command) => {
      const session = await openSession(self);
      const { id, role } = await findMember(session, given);
      if (role !== "leader") await session.client.call("POST /v1/members/:id/lead", { path: { id } });
      print(`Member ${id} is the leader`);
    });
}
