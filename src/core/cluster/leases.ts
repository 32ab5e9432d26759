import { type LeaseParameters, pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, decision, done, refused, request } from "./command.ts";
import { isObeying } from "./machines.ts";
import type { Answer } from "./state.ts";

export const formatOfLease = ({ lease }: { lease: LeaseParameters }): number | undefined =>
  lease.failoverDelayMs === undefined ? undefined : 8;

export const leaseCommands = {
  "set-lease": request(setLease, { format: formatOfLease }),
  "lease-acknowledged": decision(acknowledgeLease, { format: formatOfLease }),
  pause: decision(pause),
};

/** Each machine counts with the larger of both values until it has acknowledged the new lease (lease.md, rule 17). */
function setLease(ctx: ApplyContext, { lease }: { lease: LeaseParameters }): Answer {
  ctx.state.lease = lease;
  ctx.changes.isLease = true;
  for (const machine of ctx.state.machines.values()) {
    const leaseInForce = largest(machine.leaseInForce, lease);
    ctx.state.machines.set(machine.id, { ...machine, leaseInForce });
  }
  for (const [id, left] of ctx.state.leftLeases)
    ctx.state.leftLeases.set(id, { ...left, leaseInForce: largest(left.leaseInForce, lease) });
  ctx.tell({ kind: "lease", lease });
  return done();
}

function acknowledgeLease(
  ctx: ApplyContext,
  { machine: id, lease }: { machine: string; lease: LeaseParameters },
): Answer {
  const machine = ctx.state.machines.get(id);
  if (!machine || JSON.stringify(lease) !== JSON.stringify(ctx.state.lease)) return done();
  const { granted } = machine;
  const isOver = granted !== null && granted.epoch < ctx.term;
  ctx.state.machines.set(id, { ...machine, leaseInForce: lease, granted: isOver ? null : granted });
  return done();
}

/** The only member is about to stop for a while, so each machine may get a lease of this length (lease.md, rule 6). */
function pause(ctx: ApplyContext, { termMs }: { termMs: number }): Answer {
  if (!(termMs > 0 && termMs <= pauseMaxMs))
    return refused("pause-invalid", `a pause cannot exceed ${pauseMaxMs} ms`);
  for (const machine of ctx.state.machines.values()) {
    if (!isObeying(machine)) continue;
    const { granted } = machine;
    const longest = Math.max(termMs, granted?.termMs ?? 0);
    const isForeign = granted?.isForeign ?? false;
    ctx.state.machines.set(machine.id, {
      ...machine,
      granted: { termMs: longest, epoch: ctx.term, isForeign },
    });
  }
  ctx.tell({ kind: "pause", termMs });
  return done();
}

function largest(a: LeaseParameters, b: LeaseParameters): LeaseParameters {
  const max = (key: keyof typeof a): number => Math.max(a[key] ?? 0, b[key] ?? 0);
  return Object.fromEntries(
    (Object.keys({ ...a, ...b }) as (keyof typeof a)[]).map((key) => [key, max(key)]),
  ) as never;
}
