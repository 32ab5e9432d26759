// What one release did with some deployments. It is kept in a file, so that it can be judged again without machines.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { DesiredState } from "../../../../src/api/contract/unit.ts";
import type { Outcome } from "../compare.ts";
import type { Deployment } from "./graphs.ts";

/** Its events and running units name the machine too, as in `m1/a.service`. */
export interface Observation extends Outcome {
  readonly status: number;
  /** The desired state of each unit after the step. */
  readonly desired: Readonly<Record<string, DesiredState>>;
  /** The units did not come to rest, so no step follows. */
  readonly isRestless: boolean;
}

export interface Play {
  readonly deployment: Deployment;
  /** One for each step. */
  readonly observations: Observation[];
}

export interface Recording {
  /** The release that began, and that was upgraded. */
  readonly from: string;
  /** Absent for the working tree. */
  readonly commit: string | undefined;
  readonly plays: readonly Play[];
}

export function saveRecording(file: string, recording: Recording): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(
    file,
    JSON.stringify(recording, (key, value) => (key === "running" ? [...value] : value)),
  );
}

export const readRecording = (file: string): Recording =>
  JSON.parse(readFileSync(file, "utf8"), (key, value) => (key === "running" ? new Map(value) : value));
