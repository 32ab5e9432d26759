import type { Run } from "./run.ts";

/** Extends the hint of an error that the mesh may have caused. Only a cluster that does not exist yet has the choice. */
export function orWithoutMesh({ file, state, restore }: Run, hint: string): string {
  if (file.mesh === undefined || restore || state.founding() !== "none") {
    return hint;
  }

  return `${hint}; to do without the mesh and its encryption, delete mesh from cluster.toml, and set each machine's address to its public_address`;
}
