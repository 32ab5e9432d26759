// The counts with which `cluster status`, `top` and the web UI summarize a cluster.

import type { ClusterView } from "./health.ts";
import { isHealthy } from "./run-problem.ts";
import { isLaunched } from "./unit-status.ts";

interface Count {
  readonly good: number;
  readonly all: number;
}

export interface Counts {
  readonly members: Count;
  readonly machines: Count;
  /** Counts the units that should run. */
  readonly units: Count;
}

const count = <Item>(items: readonly Item[], isCounted: (item: Item) => boolean): Count => ({
  good: items.filter(isCounted).length,
  all: items.length,
});

export const countCluster = ({ members, machines, units }: ClusterView): Counts => ({
  members: count(members, ({ status }) => status === "up"),
  machines: count(machines, ({ status }) => status === "ready"),
  units: count(units.filter(isLaunched), isHealthy),
});

export const formatCount = ({ good, all }: Count): string => `${good} of ${all}`;
