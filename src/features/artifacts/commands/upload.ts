// Sends an artifact from this host to the cluster, through the API. It sends one stream if it can. A change of leader
// breaks the stream, so it tries again, and at last sends the file in pieces.

import { type FileHandle, open } from "node:fs/promises";
import type { MachineRef } from "../../../api/contract/common.ts";
import { showProgress } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { PIECE_BYTES } from "../scripts/store.ts";

/** The leader delays its answer while a machine is slow, or verifies the whole file. */
const serverWaitMs = 600_000;

/** A stream does not outlive its leader. After so many streams, each piece is stored by itself, which is slower. */
const STREAMS_MAX = 3;

interface Uploaded {
  /** What messages call the file. */
  readonly name: string;
  readonly hash: string;
}

export const openArtifact = ({ hash }: Uploaded, path: string): Promise<FileHandle> =>
  open(path).catch((cause) => {
    throw new FlotillaError(
      "artifact-missing",
      `the cluster lacks the artifact sha256:${hash}, and ${path} cannot be read`,
      { cause },
    );
  });

/**
 * Sends the file at `path` to the machine that the leader has named, and returns its size. The leader passes it on to other machines
 * that need it.
 */
export async function upload(
  { client }: Pick<Session, "client">,
  artifact: Uploaded,
  path: string,
  machine: MachineRef,
): Promise<number> {
  const { name, hash } = artifact;
  const file = await openArtifact(artifact, path);
  try {
    const { size } = await file.stat();
    const buffer = Buffer.allocUnsafe(Math.min(size, PIECE_BYTES));

    const send = async (id: string | undefined): Promise<void> => {
      for (let offset = 0; offset === 0 || offset < size; offset += PIECE_BYTES) {
        showProgress(`uploading ${name}: ${Math.floor((100 * offset) / (size || 1))}%`);
        const body = buffer.subarray(0, size - offset);
        if ((await file.read(body, 0, body.length, offset)).bytesRead < body.length) {
          throw new FlotillaError("artifact-checksum", `${path} changed during the upload`);
        }

        const query = { machine: machine.id, size, offset, upload: id };
        await client.call("POST /v1/artifacts/:hash", {
          path: { hash },
          query,
          body,
          serverWaitMs,
        });
      }
    };

    let isSent = false;
    for (let count = 0; count < STREAMS_MAX && !isSent; count++) {
      isSent = await send(crypto.randomUUID()).then(() => true, unlessLost);
    }

    if (!isSent) await send(undefined);
    return size;
  } finally {
    await file.close();
  }
}

function unlessLost(error: unknown): false {
  if (hasCode(error, "upload-lost")) return false;
  throw error;
}
