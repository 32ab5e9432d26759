// A client uploads an artifact in pieces, one request each. The leader keeps none of it: it passes each piece on to the
// machines that need the file, over one stream for each. An upload that falls silent is abandoned.

import { PassThrough } from "node:stream";
import type { Controller } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { mustStore } from "../decisions/delivery.ts";
import { filesOf } from "../options.ts";
import type { ArtifactStore } from "../scripts/store.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly uploads: Uploads;
  }
}

/** What every piece of an upload says about it. */
interface UploadHead {
  readonly id: string;
  readonly hash: string;
  readonly size: number;
  /** The machine that the leader has named to the client. */
  readonly machine: string;
}

/** Joins the pieces that clients send into one stream for each machine that needs the file. */
interface Uploads extends Controller {
  /**
   * Resolves when the machines are ready for another piece, and for the last piece when they have verified the file; with false
   * if the earlier pieces are lost. Rejects with the error of the named machine, if it refuses the file or all machines fail.
   */
  add(head: UploadHead, offset: number, piece: Buffer): Promise<boolean>;
}

interface Upload {
  add(offset: number, piece: Buffer): Promise<boolean>;
  /** The machines discard an incomplete file. */
  end(): void;
}

/** The leader encrypts the file once for each machine. Further machines get it from these. */
const MACHINES_MAX = 5;

/** After this time without a piece, the client is presumed to be gone. The API allows a request 60 s to arrive. */
const IDLE_MS = 70_000;

export function createUploads(leader: Leader): Uploads {
  const uploads = new Map<string, Upload>();
  return {
    add: async (head, offset, piece) => {
      const key = `${head.id} ${head.hash} ${head.size}`;
      if (offset === 0 && !uploads.has(key)) {
        uploads.set(
          key,
          beginUpload(leader, head, () => uploads.delete(key)),
        );
      }

      return uploads.get(key)?.add(offset, piece) ?? false;
    },
    end: () => {
      for (const upload of uploads.values()) upload.end();
    },
  };
}

/** The named machine, and others that lack the file. A new leader does not know yet which units need it. */
function machinesFor({ artifacts, view, controllers }: Leader, { hash, machine }: UploadHead): string[] {
  const facts = artifacts.facts();
  const uses = artifacts.uses.all().filter(({ artifact }) => filesOf(artifact).includes(hash));
  const others = [...view.state.machines.values()].filter(
    (other) =>
      controllers.get(other.id)?.link &&
      facts.artifactsByMachine.get(other.id)?.get(hash)?.size === undefined &&
      (facts.isMember(other) || uses.some((use) => mustStore(facts, use, other))),
  );

  return [...new Set([machine, ...others.map(({ id }) => id)])].slice(0, MACHINES_MAX);
}

function beginUpload(leader: Leader, head: UploadHead, onEnd: () => void): Upload {
  const { artifacts, clock, log } = leader;
  const { hash, size } = head;
  const machines = machinesFor(leader, head);
  const failures = new Map<string, unknown>();
  let isEnded = false;

  // The controller copies the file to a machine that has failed, and reports it if that fails too.
  const receivers = machines.map((machine) =>
    openReceiver(artifacts.storeOf(machine), head, (error) => {
      failures.set(machine, error);
      if (!isEnded) {
        log("info", `an upload of sha256:${hash} has failed: ${describeError(error)}`, { machine });
      }
    }),
  );

  // Only after all machines, because a listing of the first would start copies to the others.
  const settled = artifacts.uses.keepReserved(async () => {
    await Promise.all(receivers.map(({ settled }) => settled));
    for (const machine of machines) artifacts.retry(hash, machine);
  });

  const close = (): void => {
    for (const { pieces } of receivers) pieces.end();
  };

  const end = (): void => {
    isEnded = true;
    cancelTimer();
    close();
    onEnd();
  };

  const pass = async (piece: Buffer, isLast: boolean): Promise<boolean> => {
    await Promise.all(receivers.map(({ give }) => give(piece)));
    if (isLast) {
      close();
      await settled;
    }

    if (isEnded) return false;

    const error = failures.get(head.machine);
    const isRefused = error instanceof FlotillaError && error.code.startsWith("artifact-");
    if (!isRefused && failures.size < machines.length) return true;

    end();
    throw error;
  };

  let cancelTimer = (): void => {};

  /** Undefined while a piece is being passed on. */
  let expected: number | undefined = 0;

  /** A client repeats a piece if the answer was lost. */
  let latest: { readonly offset: number; readonly answer: Promise<boolean> } | undefined;
  return {
    end,
    add: async (offset, piece) => {
      if (offset === latest?.offset) return latest.answer;
      if (offset !== expected) return false;

      cancelTimer();
      expected = undefined;
      latest = { offset, answer: pass(piece, offset + piece.length === size) };
      if (!(await latest.answer)) return false;

      expected = offset + piece.length;
      cancelTimer = clock.after(IDLE_MS, end);
      return true;
    },
  };
}

/** The stream to one machine. It holds one piece while the machine takes the one before. */
function openReceiver(store: ArtifactStore, { hash, size }: UploadHead, onFailure: (error: unknown) => void) {
  const pieces = new PassThrough({ objectMode: true, highWaterMark: 1 });
  let onTaken = (): void => {};
  const settled = store
    .receive(hash, size, pieces.iterator({ destroyOnReturn: false }))
    .catch(onFailure)
    .finally(() => {
      pieces.destroy();
      onTaken();
    });

  const give = (piece: Buffer): Promise<void> =>
    new Promise((resolve) => {
      onTaken = resolve;
      if (pieces.writable) pieces.write(piece, () => resolve());
      else resolve();
    });

  return { pieces, settled, give };
}
