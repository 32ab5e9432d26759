import { edit, type Mutant, ofScene, planted, violations } from "./mutant.ts";

/** Against the leader's and the machine's side of the lease: lease.md, sections A, B and D, and the bound. */
export const leaseMutants: Readonly<Record<string, Mutant>> = {
  "relative-ttl": ofScene(
    "leases",
    planted("lease.md 1: a renewal carries an absolute deadline", violations.longLease),
  ),
  "anchor-after-confirmation": ofScene(
    "leases",
    edit("lease.md 2: anchored before leadership is confirmed", violations.longLease, [
      "core/leader/machines/lease.ts",
      "const ms = termMs ?? view.state.lease.ttlMs;",
      "const ms = (termMs ?? view.state.lease.ttlMs) + clock.now() - reading.receivedAtMs;",
    ]),
  ),
  "no-confirmation": ofScene(
    "jam",
    planted("lease.md 2: nothing is sent without a quorum's confirmation", violations.unconfirmed),
  ),
  "reading-kept": ofScene(
    "leases",
    edit(
      "lease.md 3: a reading belongs to one connection and one boot",
      violations.longLease,
      [
        "core/leader/machines/lease.ts",
        "const { reading } = to;",
        "kept ??= to.reading; const now = clock.now(); const reading = { machineCs: kept.machineCs + Math.floor((now - kept.receivedAtMs) / 10), receivedAtMs: now };",
      ],
      [
        "core/leader/machines/lease.ts",
        "let link: Registration | undefined;",
        "let link: Registration | undefined; let kept: Registration['reading'] | undefined;",
      ],
    ),
  ),
  "suspect-renewed": ofScene(
    "leases",
    edit("lease.md 5: nobody renews a suspect machine", /renews \S+ which is suspect/, [
      "core/leader/machines/lease.ts",
      "machine && isObeying(machine) &&",
      "machine &&",
    ]),
  ),
  "suspicion-kept": ofScene(
    "leases",
    edit("lease.md 5: the bound is counted from a suspicion that still stands", violations.earlyBound, [
      "core/cluster/apply.ts",
      'if (status !== "suspect" && status !== "lost") suspectedSince.delete(id);',
      'if (status === "up") continue;',
    ]),
  ),
  "suspicion-restarts": ofScene(
    "leases",
    edit("lease.md 5: a change of leader does not restart the wait", /anew since its election/, [
      "core/leader/decisions/machine-loss.ts",
      "Math.min(suspectedMs, electedMs);",
      "electedMs;",
    ]),
  ),
  "pause-forgotten": ofScene(
    "pause",
    edit("lease.md 6: every later leader counts a granted pause", violations.earlyBound, [
      "core/leader/decisions/machine-loss.ts",
      "Math.max(termMs, lease.ttlMs)",
      "Math.max(0 * termMs, lease.ttlMs)",
    ]),
  ),
  "lease-started": ofScene(
    "jam",
    edit("lease.md 7: only the machine starts its lease", /a leader starts the lease/, [
      "core/leader/machines/controller.ts",
      "lease.guarded();",
      'lease.guarded(); void to.start("flotilla-lease.target").catch(() => {});',
    ]),
  ),
  "no-epoch-check": ofScene(
    "deposed",
    planted("lease.md 8: lower epochs are refused", violations.formerLeader),
  ),
  "no-cut": ofScene(
    "leases",
    planted("lease.md 8: a higher epoch cuts off the connections of lower ones", violations.formerLeader),
  ),
  "unconfirmed-at-machine": ofScene(
    "jam",
    edit(
      "lease.md 8: nothing is sent before a confirmation that began after registering",
      violations.unconfirmed,
      ["core/leader/machines/controller.ts", "await context.confirm();", ""],
    ),
  ),
  "foreign-cluster-obeyed": planted(
    "lease.md 9: a machine obeys one cluster",
    /obeys neighbour \S+ after simulated/,
  ),
  "restored-at-once": ofScene(
    "adoption",
    edit(
      "lease.md 9: a restored cluster starts nothing before every machine is accounted for",
      violations.twoWriters,
      [
        "core/leader/machines/controller.ts",
        "if (adoptedFrom !== null || !isAwaited(state, id)) return;",
        "if (id) return;",
      ],
      ["core/cluster/restore.ts", 'standing === "waiting" ? [id] : [],', "!standing ? [id] : [],"],
    ),
  ),
  "run-survives-boot": ofScene(
    "volumes",
    planted("lease.md 10: nothing that was granted or pushed survives a boot", violations.longLease),
  ),
  "no-gate": ofScene("manual-start", planted("lease.md 11: a gate per unit", violations.twoWriters)),
  "fence-keeps-gates": ofScene(
    "leases",
    planted("lease.md 11: a fence closes the gates", /can still be started .*lease-bound/),
  ),
  "intruders-stay": ofScene(
    "adoption",
    edit(
      "lease.md 11: renewed only when nothing runs that must not",
      /can be started, which is not placed there/,
      ["core/leader/machines/controller.ts", "await stopMisplacedUnits(options, isAwaitedHere);", ""],
    ),
  ),
  "binds-to": ofScene(
    "jam",
    edit(
      "lease.md 12: nothing that needs the lease may pull it in",
      /pulls the lease in/,
      ["core/lease/drop-in.ts", "\nRequisite=$", "\nBindsTo=$"],
      ["core/lease/loaded-unit.ts", "shown.requisite.includes(leaseTarget)", "true"],
    ),
  ),
  "drop-in-late": ofScene(
    "manual-start",
    edit("lease.md 13: the drop-in is written before the unit file", violations.twoWriters, [
      "core/reconcile/execute.ts",
      "await link.writeFiles([{ path, text: dropIn }]);",
      "await link.writeFiles([{ path: unitFilePath(unit), text }]); await link.writeFiles([{ path, text: dropIn }]);",
    ]),
  ),
  "not-read-back": ofScene(
    "override",
    edit("lease.md 13: what was pushed is what runs", violations.falseProof, [
      "core/lease/loaded-unit.ts",
      "const violations: Violation[] = [];",
      "if (name) return []; const violations: Violation[] = [];",
    ]),
  ),
  "failed-setup-renewed": ofScene(
    "hung-systemd",
    edit("lease.md 24: a machine whose setup has failed is not renewed before the next one", /no failover/, [
      "core/leader/machines/controller.ts",
      "!attempt.followsFailedSetup &&",
      "",
    ]),
  ),
  "postponed-blindly": ofScene(
    "slow-fence",
    planted("lease.md 25: a reboot is postponed only until the deadline", violations.falseProof),
  ),
  "inert-by-kill": ofScene(
    "inert-slice",
    planted("lease.md 32: a killed process counts until it has left the slice", violations.falseProof),
  ),
  "inertness-ignored": ofScene(
    "inert-slice",
    planted("lease.md 32: a process that enters an inert slice causes no reboot", /needless_reboot/),
  ),
  "stop-not-awaited": ofScene(
    "unmount",
    edit(
      "lease.md D: a stop counts once systemd has acknowledged it",
      violations.falseProof,
      [
        "core/reconcile/execute.ts",
        "await stopJob(link, unit);",
        'void link.stop(unit).then((result) => expectDone("stop", unit, result)).catch(doneIfUnknown).catch(() => {});',
      ],
      ["core/reconcile/execute.ts", "if (state && isRunning(state))", "if (!state)"],
      ["core/reconcile/execute.ts", "if (hasProcesses)", "if (!state)"],
      ["core/reconcile/execute.ts", ".some(isRunning)", ".some(() => false)"],
      [
        "core/reconcile/plan.ts",
        "const stop = planStop(seen,",
        "const stop = planStop({ ...seen, active: undefined },",
      ],
    ),
  ),
  "stay-releases": ofScene(
    "busy-mount",
    edit("lease.md D: a mount that stays because it is busy has not left", violations.twoWriters, [
      "core/cluster/placements.ts",
      "else if (moves.delete(unit)) clearLeaving(ctx, unit);",
      "else placements.delete(unit);",
    ]),
  ),
  "mount-not-awaited": ofScene(
    "unmount",
    edit(
      "lease.md D: a stop counts once the mount is gone",
      /mount still runs on \S+ when its release/,
      [
        "core/reconcile/execute.ts",
        "await stopJob(link, unit);",
        'const stopping = link.stop(unit).catch(doneIfUnknown); if (unit.endsWith(".mount")) return void stopping.catch(() => {}); expectDone("stop", unit, await stopping);',
      ],
      ["core/reconcile/execute.ts", ".some(isRunning)", ".some(() => false)"],
      [
        "core/reconcile/plan.ts",
        "const stop = planStop(seen,",
        "const stop = planStop({ ...seen, active: undefined },",
      ],
      // The session script is a second defence: it refuses to forget a unit that is still mounted.
      ["core/reconcile/execute.ts", "await link.forget(unit);\n          observed.note", "observed.note"],
    ),
  ),
  "same-boot-proves": ofScene(
    "leases",
    edit("lease.md D: only a new boot proves that what ran is gone", /still runs .*new-boot/, [
      "core/leader/machines/controller.ts",
      "began !== bootId && !present.has(unit)",
      "began !== unit",
    ]),
  ),
  "copy-admitted": ofScene(
    "copied-machine",
    planted("33: an identity has one machine", /still runs .*new-boot/),
  ),
  "fenced-without-status": ofScene(
    "devices",
    edit("lease.md D: a fencing device counts when it reports off", /still runs .*fence-device/, [
      "core/leader/fencing.ts",
      'await power.expect("off");',
      "",
    ]),
  ),
  "bound-not-waited": ofScene(
    "jam",
    edit("lease.md, the bound: silence proves nothing before it", violations.earlyBound, [
      "core/lease/bound.ts",
      "return endsByMs + (lease.jitterMs + lease.stopBoundMs) * driftFactor(errors);",
      "return 0 * endsByMs * lease.jitterMs * driftFactor(errors);",
    ]),
  ),
  "bound-from-acknowledged": ofScene(
    "leases",
    edit(
      "lease.md, the bound: over all renewals that were sent",
      violations.earlyBound,
      ["core/leader/machines/lease.ts", "sentUntilMs = Math.max(sentUntilMs ?? 0, untilMs);", ""],
      [
        "core/leader/machines/lease.ts",
        "last = renew(to, deadlineFor(reading, ms));",
        "last = renew(to, deadlineFor(reading, ms)).then((isAccepted) => { if (isAccepted) sentUntilMs = Math.max(sentUntilMs ?? 0, untilMs); return isAccepted; });",
      ],
    ),
  ),
  "bound-without-stop": ofScene(
    "jam",
    edit("lease.md, the bound: S, from the deadline to nothing left", violations.earlyBound, [
      "core/lease/bound.ts",
      "const stopBoundMs = lease.graceMs + lease.rebootAfterMs + guardTickMs + rebootMs;",
      "const stopBoundMs = lease.graceMs * 0;",
    ]),
  ),
  "bound-without-drift": ofScene(
    "leases",
    edit("lease.md, the bound: clocks drift", violations.earlyBound, [
      "core/lease/bound.ts",
      "return (1 + countedClockPpm(memberPpm) / 1e6) / (1 - countedClockPpm(machinePpm) / 1e6);",
      "return 1 + 0 * (memberPpm + machinePpm);",
    ]),
  ),
  "good-clocks-believed": ofScene(
    "leases",
    edit(
      "lease.md, the bound: a time daemon that was taken for a gentle one may be timesyncd",
      violations.earlyBound,
      [
        "core/lease/clock-error.ts",
        "notedPpm === 1_000 ? timesyncdSlewPpm(32) + driftPpm : notedPpm;",
        "notedPpm + 0 * timesyncdSlewPpm(32) * driftPpm;",
      ],
    ),
  ),
  "new-leader-waits-ttl": ofScene(
    "pause",
    edit("lease.md, the bound: a new leader waits for TTL + drift + J + S", violations.earlyBound, [
      "core/lease/bound.ts",
      "return fromMs + (termMs + lease.jitterMs + lease.stopBoundMs) * driftFactor(errors);",
      "return fromMs + termMs + 0 * driftFactor(errors);",
    ]),
  ),
  "new-leader-waits-not": ofScene(
    "pause",
    edit("lease.md, the bound: a new leader waits", violations.earlyBound, [
      "core/lease/bound.ts",
      "return fromMs + (termMs + lease.jitterMs + lease.stopBoundMs) * driftFactor(errors);",
      "return fromMs + 0 * driftFactor(errors);",
    ]),
  ),
  "owner-disregarded": ofScene(
    "outsider",
    planted(
      "lease.md 15, of volumes: who has it is asked, and is to be proven gone",
      violations.stolenVolume,
    ),
  ),
  "guard-kills-not": ofScene(
    "resubmit",
    planted(
      "lease.md, the chain: what does not stop in its grace is killed",
      /processes that nobody has killed/,
    ),
  ),
  "last-resort-late": ofScene(
    "jam",
    planted(
      "lease.md, the chain: the reboot comes in time, however long a step of the fence takes",
      violations.falseProof,
    ),
  ),
  "setup-killed": ofScene(
    "fences",
    planted(
      "lease.md, the chain: what a unit has set up is taken back by its commands, or by a reboot",
      violations.falseProof,
    ),
  ),
  "overdue-address-stays": ofScene(
    "thaw",
    edit("lease.md, the chain: after a standstill an address is removed at once", violations.twoWriters, [
      "core/lease/guard.ts",
      "overdueMs = 250",
      "overdueMs = 700",
    ]),
  ),
  "guard-reboots-not": ofScene(
    "jam",
    planted("lease.md, the chain: if anything is left, the machine is rebooted", violations.falseProof),
  ),
};
