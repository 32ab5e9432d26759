// The replicated state does not say which artifacts a machine has. The leader learns that by listing each machine's
// store, and keeps the result up to date while it copies, installs and removes them.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { isAnyAt } from "../../../core/raft/address.ts";
import { FlotillaError } from "../../../util/error.ts";
import {
  type ArtifactFacts,
  type ArtifactTask,
  type ArtifactUse,
  isInstalled,
} from "../decisions/delivery.ts";
import { filesOf, isBundle } from "../options.ts";
import { installersOf } from "../scripts/bundles.ts";
import type { ArtifactStore, StoredArtifact } from "../scripts/store.ts";

export type Task = ArtifactTask | { readonly do: "list" } | { readonly do: "remove"; readonly hash: string };

interface Listing {
  readonly link: MachineLink | undefined;
  readonly stored: Map<string, StoredArtifact>;
  /** A client may have added files since. */
  isStale: boolean;
}

/** What the machines store. A listing counts only for the leader's current connection, because a machine may return empty. */
export function createInventory(context: LeaderContext) {
  const { view, controllers } = context;
  const listings = new Map<string, Listing>();

  /** How often a client has changed the contents of a machine. */
  let uploads = 0;

  const artifactsByMachine = (): Map<string, Map<string, StoredArtifact>> =>
    new Map(
      [...listings].flatMap(([id, { link, stored, isStale }]) =>
        !isStale && link && link === controllers.get(id)?.link ? [[id, stored]] : [],
      ),
    );

  const storeOf = (id: string): ArtifactStore => {
    const machine = view.state.machines.get(id);
    if (machine && context.artifactStore) return context.artifactStore(machine);
    throw new FlotillaError("machine-not-found", `no such machine: ${id}`);
  };

  return {
    storeOf,
    facts: (): ArtifactFacts => ({
      view,
      artifactsByMachine: artifactsByMachine(),
      isMember: ({ address }) => isAnyAt(context.voters(), address),
    }),
    forget: (id: string): void => {
      uploads++;
      const listing = listings.get(id);
      if (listing) listing.isStale = true;
    },
    /** A stale listing is enough for this, because clients only add files. */
    isInstalled: (id: string, { artifact }: ArtifactUse): boolean => {
      const listing = listings.get(id);
      return listing?.link === controllers.get(id)?.link && isInstalled(listing?.stored, artifact);
    },
    /** Whether the machine lacks the artifact, as far as is known, and a listing that could change that is still to come. */
    isUnknown: (id: string, { artifact }: ArtifactUse, listProblem: (id: string) => unknown): boolean => {
      const known = artifactsByMachine();
      if (filesOf(artifact).every((hash) => known.get(id)?.get(hash)?.size !== undefined)) return false;
      return [...controllers].some(([other, { link }]) => link && !known.has(other) && !listProblem(other));
    },
    perform: async (id: string, task: Task): Promise<void> => {
      const [store, link] = [storeOf(id), controllers.get(id)?.link];
      if (task.do === "remove") {
        const names = (artifactsByMachine().get(id) ?? (await store.list())).get(task.hash)?.names;
        for (const { uninstall } of installersOf(names ?? [])) await uninstall(store, task.hash);
        await store.remove(task.hash);
      }

      if (task.do === "install") await install(store, task);
      if (task.do === "copy") {
        await store.receive(task.hash, task.size, storeOf(task.from).read(task.hash, task.size));
      }

      // A listing from before the end of an upload would make the client upload the file again.
      const before = uploads;
      const stored = await store.list();
      listings.set(id, { link, stored, isStale: uploads !== before });
    },
  };
}

async function install(store: ArtifactStore, { artifact, unit }: ArtifactUse): Promise<void> {
  if (!isBundle(artifact)) return store.install(artifact);

  const [installer] = installersOf([artifact.name]);
  if (!installer) throw new Error(`no feature installs ${artifact.name}`);
  await installer.install(store, { artifact, unit });
}
