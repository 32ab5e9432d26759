// The members' addresses are in the Raft log, which changes only with a quorum. When most members have new addresses, they would never
// find each other again. Bootstrap then leaves their addresses in the data directory until the log has them (raft.md, rule 16).

import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { MOVED_MEMBERS_FILE } from "../bootstrap/member-files.ts";
import { nameOf } from "../core/raft/identity.ts";
import type { Transport } from "../core/raft/transport.ts";
import { readSettings } from "../util/text-file.ts";

/** `host:port` by the member's name. */
const schema = z.record(z.string(), z.string());

/** The file is read again at each change of the members, so it has no effect on a change after its removal. */
export const withMovedMembers = (transport: Transport, dataDirectory: string): Transport => ({
  ...transport,
  setPeers: (addresses) => {
    const path = join(dataDirectory, MOVED_MEMBERS_FILE);
    const moved = new Map(
      existsSync(path) ? Object.entries(schema.parse(JSON.parse(readSettings(path)))) : [],
    );

    transport.setPeers(
      new Map([...addresses].map(([id, address]) => [id, moved.get(nameOf(id)) ?? address])),
    );
  },
});
