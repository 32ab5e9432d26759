// The intended differences from the latest release. Each needs its upgrade step in the changelog, and its test is as narrow as
// that entry, so that it hides no other difference. Empty the list after a release.
import type { Exception } from "../compare.ts";
import type { Trial } from "./judge.ts";

export const changes: readonly Exception<Trial>[] = [];
