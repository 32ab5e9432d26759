import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

/** Against what the cluster's state remembers: lease.md, section C. */
export const stateMutants: Readonly<Record<string, Mutant>> = {
  "groups-joined": ofScene(
    "contents",
    edit("lease.md 14: no submit joins groups that run on different machines", /was tied to units on/, [
      "core/leader/requests/checks.ts",
      "if (new Set(placed.map(({ machine }) => machine)).size <= 1) return;",
      "if (placed) return;",
    ]),
  ),
  "left-unsaved": ofScene(
    "unseen-start",
    edit(
      "a service leaves its machine's own disk only once it was saved after its stop",
      violations.oldData,
      [
        "features/datasets/decisions/final-backup.ts",
        "return { of, isDue: !state.placements.has(of) };",
        "return undefined;",
      ],
    ),
  ),
  "older-run-counts": ofScene(
    "moves",
    edit(
      "only a backup that began after the stop is the last one",
      violations.oldData,
      [
        "core/leader/machines/unit-work.ts",
        "again.length > 0 ? { again } : {}",
        "again.length < 0 ? { again } : {}",
      ],
      [
        "features/datasets/decisions/final-backup.ts",
        "asked === generation ? state?.run : undefined",
        "asked !== -1 ? state?.run : undefined",
      ],
    ),
  ),
  "tombstone-dropped": ofScene(
    "resubmit",
    edit("lease.md 15: a placement outlives its unit's record", violations.twoWriters, [
      "core/cluster/units.ts",
      "if (!ctx.state.units.delete(name)) continue;",
      "ctx.state.placements.delete(name); if (!ctx.state.units.delete(name)) continue;",
    ]),
  ),
  "device-not-held": ofScene(
    "unmount",
    edit("lease.md 15: a placed unit's device is placed nowhere else", /two_writers: \S+ is mounted on/, [
      "core/cluster/placements.ts",
      "if (resources.length === 0) return undefined;",
      "if (resources.length >= 0) return undefined;",
    ]),
  ),
  "loose-forgotten": ofScene(
    "leases",
    edit(
      "lease.md 15: a copy without a lease keeps its unit from becoming exclusive elsewhere",
      violations.twoWriters,
      [
        "core/cluster/placements.ts",
        "if (other !== machine && units.includes(unit)) return other;",
        "if (other === unit) return other;",
      ],
    ),
  ),
  "stands-by-free": ofScene(
    "left-file",
    edit("lease.md 11: a unit without a placement requires a gate", violations.twoWriters, [
      "core/reconcile/wanted.ts",
      "requiringGate(name, files.dropIn);",
      "files.dropIn;",
    ]),
  ),
  "decision-forwarded": ofScene(
    "contents",
    edit(
      "lease.md 16: a leader's decision is void in another term",
      /takes effect in term/,
      ["core/cluster/apply.ts", "if (epoch !== entry.term)", "if (epoch > entry.term)"],
      ["core/raft/engine.ts", "disableProposalForwarding = true", "disableProposalForwarding = false"],
      [
        "core/raft/proposals.ts",
        'if (roleOf(node) === "leader") begin(proposals);',
        "if (node.raft.lead) begin(proposals);",
      ],
    ),
  ),
  "proof-not-rechecked": ofScene(
    "fences",
    edit(
      "lease.md 16: a proof is true before its takeover is proposed",
      violations.earlyBound,
      // The machine may be up and renewed, and suspect again, before a slow confirmation ends.
      [
        "core/leader/takeovers.ts",
        "await context.confirm();",
        "await context.confirm(); await new Promise((end) => context.clock.after(2_000, end));",
      ],
      ["core/leader/takeovers.ts", "const { task: still } = decide(id);", "const still = task;"],
    ),
  ),
  "lease-not-largest": ofScene(
    "leases",
    edit("lease.md 17: the bound uses the largest value that may be in force", violations.longLease, [
      "core/cluster/leases.ts",
      "const leaseInForce = largest(machine.leaseInForce, lease);",
      "const leaseInForce = lease;",
    ]),
  ),
  "word-kept": ofScene(
    "outsider",
    edit(
      "a person's word about a volume's owner ends when the volume is taken from him, or may have been",
      violations.stolenVolume,
      [
        "features/volumes/state/ownership.ts",
        "return { released: left, confirmed: [], holder: machine, isOurs: true };",
        "return { released: left, holder: machine, isOurs: true };",
      ],
      ["features/volumes/state/ownership.ts", "machine].sort(),\n    confirmed: [],", "machine].sort(),"],
      [
        "features/volumes/state/ownership.ts",
        "...record, ...holder, confirmed: [] }",
        "...record, ...holder }",
      ],
    ),
  ),
  "release-unproven": ofScene(
    "outsider",
    edit("a volume is taken from nobody whose release is not proven", violations.stolenVolume, [
      "features/volumes/state/ownership.ts",
      "const owners = [...countedReleased(record),",
      "const owners = [...(record.problem?.owner?.split(` `) ?? []), ...countedReleased(record),",
    ]),
  ),
  "release-forgotten": ofScene(
    "volumes",
    edit(
      "who was given up by a proof may be taken from, however many placements ago",
      /runs 0 times.*volume-held/,
      [
        "features/volumes/state/ownership.ts",
        "released: [...released.filter((other) => other !== machine), machine].sort(),",
        "released: released.filter((other) => other !== machine),",
      ],
    ),
  ),
  "attached-without-mount": ofScene(
    "volumes",
    edit(
      "a volume is detached when nothing is mounted on it any more",
      /mounts volume \S+ which is attached to|takes from \S+ what/,
      [
        "core/reconcile/wanted.ts",
        // biome-ignore lint/suspicious/noTemplateCurlyInString: the text of the source
        "[`Requires=${part}`, `After=${part}`]",
        // biome-ignore lint/suspicious/noTemplateCurlyInString: the text of the source
        "[`Requires=${part}`]",
      ],
    ),
  ),
  "reboots-together": ofScene(
    "reboots",
    edit(
      "a machine reboots only when the one before it is back",
      /reboots before \S+ is back/,
      [
        "features/maintenance/decisions.ts",
        'if (machine.status !== "up" || facts.wasSent(slot))',
        'if (machine.status !== "up" || facts.wasSent(slot)) return propose({ kind: "reboot-over", ...slot }); if (!slot)',
      ],
      [
        "features/maintenance/decisions.ts",
        "for (const { id, status } of state.machines.values()) {",
        "for (const { id, status } of [...state.machines.values()].slice(state.machines.size)) {",
      ],
      ["features/maintenance/state.ts", "if (away) return", "if (away === null) return"],
    ),
  ),
  "unhealthy-unproven": ofScene(
    "contents",
    edit("lease.md D: what is unhealthy leaves its machine by a proof", violations.twoWriters, [
      "features/health/state.ts",
      "if (!counts || before",
      "if (counts) ctx.state.placements.delete(unit); if (!counts || before",
    ]),
  ),
  "health-not-told": ofScene(
    "contents",
    edit("who is well again counts as such", /is well, and counts as unhealthy/, [
      "features/health/decisions/health.ts",
      '(health === "healthy" && hasFailedChecks(failure))',
      "false",
    ]),
  ),
  "trial-kept": ofScene(
    "contents",
    edit("new contents that do not start are taken back", /keeps contents that do not start/, [
      "features/rollouts/controller/verifier.ts",
      "const goesBack = hasFailed(verdict) && problem === undefined;",
      'const goesBack = hasFailed(verdict) && problem === "";',
    ]),
  ),
  "trial-orphaned": ofScene(
    "contents",
    edit("the next leader goes on with a trial", /is still on trial/, [
      "features/rollouts/controller/verifier.ts",
      "const verifications = new Map<number, Set<string>>();",
      "const verifications = new Map([...view.state.units.values()].map(({ trial }) => [trial?.since, new Set()]));",
    ]),
  ),
  "limit-uncounted": ofScene(
    "crowded",
    edit("so many instances on a machine, and no more", /are all placed on/, [
      "core/schedule/capacity.ts",
      "if (present + more > max)",
      "if (present > max)",
    ]),
  ),
  "old-data-start": ofScene(
    "data",
    edit("a service starts with its newest data", violations.oldData, [
      "features/datasets/scripts/data-marks.ts",
      "[`FLOTILLA_NEWEST=$",
      "[`FLOTILLA_FORMER=$",
    ]),
  ),
  "last-stay-unnoted": ofScene(
    "unseen-start",
    edit("a placement with data is agreed on before the unit leaves its machine", violations.oldData, [
      "features/datasets/scripts/data-marks.ts",
      "  const unit = dataOf(view, name)?.unit ?? name;",
      "  if (observedUnits.of(name).active !== undefined) return;\n  const unit = dataOf(view, name)?.unit ?? name;",
    ]),
  ),
  "start-unnoted": ofScene(
    "unseen-start",
    edit(
      "a service with a restore unit notes its own start, which no leader may live to see",
      violations.oldData,
      [
        "features/datasets/scripts/data-marks.ts",
        "=== undefined ? [] : startSteps",
        "=== undefined ? startSteps : []",
      ],
    ),
  ),
  "stay-noted-once": ofScene(
    "unseen-start",
    edit("each placement with data is agreed on", /newest data are recorded on another machine/, [
      "features/datasets/controller/newest-data.ts",
      "known?.stay === placementNumberOf(placement) &&",
      "known !== undefined &&",
    ]),
  ),
  "data-not-followed": ofScene(
    "data-return",
    edit("a unit that waits for its data goes to the machine that has them", /stuck: keep.service/, [
      "features/datasets/decisions/placement.ts",
      "if (!isBack || movingTo(view, unit) !== undefined) return {};",
      "if (isBack) return {};",
    ]),
  ),
  "choices-alike": ofScene(
    "former-standby",
    edit(
      "what an earlier choice left on a machine is not its latest copy",
      violations.oldData,
      ["features/datasets/state/dataset.ts", "number: ++ctx.state.generation,", "number: 1,"],
      // MaxDataLoss= is a second defence: without a new snapshot the service is not even placed.
      ["features/datasets/decisions/placement.ts", "lossMs <= limitMs", "true"],
    ),
  ),
  "memory-trusted": ofScene(
    "typo",
    edit("after a failed step the unit is read from the machine again", /stuck: db.service/, [
      "core/reconcile/observed-units.ts",
      "failed.set(unit, step.do);",
      "",
    ]),
  ),
  "typo-accepted": ofScene(
    "typo",
    edit("a definition that systemd rejects is refused", /false_reports: a definition/, [
      "core/leader/requests/checks.ts",
      "one.isFatal &&",
      "false &&",
    ]),
  ),
  "failover-stays": ofScene(
    "next-machine",
    edit("a failover that cannot start continues on the next machine", /stuck: the failover stays/, [
      "core/leader/decisions/failed-starts.ts",
      "if (targets.length === 0)",
      "if (targets)",
    ]),
  ),
  "loss-unlimited": ofScene(
    "careless",
    edit("a failover loses no more than MaxDataLoss=", /lost_acks: .* without the writes/, [
      "features/datasets/decisions/placement.ts",
      "lossMs <= limitMs",
      "true",
    ]),
  ),
  "no-deduplication": ofScene(
    "contents",
    edit("raft.md 6: a command is applied once, however often it is sent", /took effect at/, [
      "core/cluster/apply.ts",
      "const earlier = key === undefined ? undefined : state.answers.get(key);",
      "const earlier = key === undefined ? undefined : state.answers.get(`not ` + key);",
    ]),
  ),
};
