// Derives the problems of a synchronous volume for the cluster's health.

import { type Problem, problem } from "../../../api/contract/problem.ts";
import { formatSize } from "../../../core/unit/values.ts";
import type { VolumeStatus } from "./volume-status.ts";

export function* syncVolumeProblems(unit: string, volume: VolumeStatus | undefined): Iterable<Problem> {
  if (!volume) return;

  const { state, bytes, usedBytes, progress, isFull } = volume;
  const detail = volume.problem ?? undefined;
  if (state === "waiting") {
    yield problem("volume-failed", "has no usable copy of its volume", { unit, detail });
  } else if (volume.hasDeletedCopy) {
    yield problem("volume-failed", "has lost a copy of its volume", { unit, detail });
  } else if (state === "degraded" || state === "rebuilding") {
    yield problem("volume-degraded", "has only one good copy of its volume", {
      unit,
      detail: progress === null ? detail : `the second is ${progress} % rebuilt`,
    });
  } else if (detail) {
    yield problem("volume-failed", "has a problem with its volume", { unit, detail });
  }

  if (isFull) {
    yield problem("volume-full", "has a nearly full volume", {
      unit,
      detail: `${usedBytes === null ? "most" : formatSize(usedBytes)} of ${formatSize(bytes)} is used; it grows when both machines have more room in /var/lib`,
    });
  }
}
