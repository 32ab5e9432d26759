import { z } from "zod";
import type { FlotillaError } from "../../../util/error.ts";
import type { Bus } from "../dbus/bus.ts";
import { parseBody } from "../dbus/value.ts";
import type { Lifetime } from "../ssh/lifetime.ts";

/** How systemd ended a job (org.freedesktop.systemd1(5), JobRemoved). */
export type JobResult = z.infer<typeof jobResultSchema>;

const jobResultSchema = z.enum([
  "done",
  "canceled",
  "timeout",
  "failed",
  "dependency",
  "skipped",
  "invalid",
  "assert",
  "unsupported",
  "collected",
  "once",
  "frozen",
]);
const removedSchema = z.tuple([z.number(), z.string(), z.string(), z.string()]);
const queuedSchema = z.tuple([z.string()]);

/** Queues a systemd job by a call of the Manager, and waits for its end. */
export type RunJob = (member: "StartUnit" | "StopUnit" | "RestartUnit", unit: string) => Promise<JobResult>;

interface Waiting {
  resolve(result: JobResult): void;
  reject(error: FlotillaError): void;
}

export function createJobs(bus: Bus, life: Lifetime, manager: { path: string; interface: string }): RunJob {
  const waiting = new Map<string, Waiting[]>();

  bus.onSignal((signal) => {
    if (signal.member !== "JobRemoved" || signal.path !== manager.path) return;
    const [, job, , word] = parseBody(removedSchema, signal.body(), signal.member);
    const known = jobResultSchema.safeParse(word);
    const result = known.success ? known.data : "failed";
    // systemd returns a job's name before it reports the job's end, but both may be read together. By the end of this turn every
    // caller knows the name and waits.
    setImmediate(() => {
      for (const one of waiting.get(job) ?? []) one.resolve(result);
      waiting.delete(job);
    });
  });
  life.onEnd((reason) => {
    for (const one of [...waiting.values()].flat()) one.reject(reason);
  });

  return async (member, unit) => {
    const reply = await bus.call({ ...manager, member, args: [unit, "replace"] });
    const [job] = parseBody(queuedSchema, reply, member);
    // systemd merges two requests for one unit into one job.
    return new Promise((resolve, reject) => {
      if (life.reason) return reject(life.reason);
      waiting.set(job, [...(waiting.get(job) ?? []), { resolve, reject }]);
    });
  };
}
