import type { Choice } from "../../chaos/fault.ts";
import type { Expectation } from "../judge.ts";
import type { Setup } from "../setup.ts";
import type { Site } from "../site.ts";

export interface Turn {
  readonly site: Site;
  readonly choice: Choice;
  /** A number that no other step of the walk has, for new versions and secrets. */
  readonly serial: number;
}

export interface Step {
  readonly name: string;
  /** Relative frequency; 1 by default. */
  readonly weight?: number;
  readonly fits?: (setup: Setup) => boolean;
  /** The loss that the judge accepts after the step; none by default. */
  readonly expectation?: (setup: Setup) => Expectation;
  /** It has its own units, and judges them. If it repeats, the other services are judged only after the last time. */
  readonly isSelfContained?: true;
  /** Runs before the previous step, so that time passes until `run` without a wait. */
  readonly prepare?: (turn: Turn) => Promise<unknown>;
  /** Ends with good definitions submitted and all machines reachable, so that every service must answer. */
  readonly run: (turn: Turn) => Promise<unknown>;
}

export const otherHost = ({ site, choice }: Turn) =>
  choice.among(site.hosts.filter((host) => host !== site.database.primary()));

/** Usually the database's machine. */
export const victim = ({ site, choice }: Turn) =>
  choice.isTrue(0.8) ? site.database.primary() : choice.among(site.rig.machines);
