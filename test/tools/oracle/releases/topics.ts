// A topic adds units to a random graph, and draws the first steps for it. Commands that are drawn blindly would seldom meet
// a situation that takes three steps to arise. steps.ts has the notation.
import type { Step } from "../scenario.ts";
import { addPart, type Draft, type Part, timerOf } from "./draft.ts";

export interface Opening {
  /** At most four. */
  readonly steps: readonly Step[];
  /** The directory must be older than the upgrade. */
  readonly isInherited?: boolean;
  /** The root may leave m1 by `unload` or `destroy` instead of a move. */
  readonly mayBeRemoved?: boolean;
  /** A unit may be down. It would hold up the drain, which all deployments share. */
  readonly hasFailure?: boolean;
  /** `apply` would fail, or wait until its timeout for a unit that never finishes its start. */
  readonly avoidsApply?: boolean;
}

export type Topic = (draft: Draft) => Opening;

const deploy = ({ choice, root }: Draft): Step[] =>
  choice.isTrue(0.6) ? ["apply"] : ["load", `start ${root.name}`];

const daemonsOf = ({ parts }: Draft): Part[] => parts.filter(({ kind }) => kind === "daemon");

function depend(user: Part, option: string, { name }: Part): void {
  user.lines.push(`${option}=${name}`, `After=${name}`);
}

/** A launched service that runs with the root. */
function chooseService(draft: Draft): Part {
  if (draft.root.kind === "daemon") {
    return draft.root;
  }

  const service = addPart(draft, "front", "daemon");
  depend(draft.root, "Wants", service);
  return service;
}

/** The first revision of the service no longer starts once the log has this line. */
function refuseStartAfter(service: Part, line: string): void {
  const check = `test {revision} != 1 || ! grep -q "${line}" {directory}/log`;
  service.sections = `${service.sections ?? ""}[Service]\nExecStartPre=/bin/sh -c '${check}'\n`;
}

/** Adds a service that another one requires. */
function addRequirement(draft: Draft, isLoaded: boolean): { user: Part; base: Part } {
  const user = chooseService(draft);
  const base = addPart(draft, "base", "daemon", { isLoaded });

  depend(user, draft.choice.among(["Requires", "Requires", "BindsTo"]), base);
  draft.subjects.push(base.name);
  return { user, base };
}

/** Perhaps adds a unit that hands over to a service, or takes over from it. */
const relations: Topic = (draft) => {
  const { choice } = draft;
  const services = daemonsOf(draft).filter(({ place }) => place === undefined);

  if (services.length > 0 && choice.isTrue(0.5)) {
    const service = choice.isTrue(0.6) ? services[0]! : choice.among(services);
    const role = choice.among(["backup", "prepare", "fallback"] as const);
    const kind = role === "fallback" ? "daemon" : "job";
    const companion = addPart(draft, role, kind, { hasTimer: role === "backup" });

    if (role === "fallback") {
      service.lines.push(`OnFailure=${companion.name}`);
    } else {
      const options = role === "backup" ? ["Conflicts", "After", "OnSuccess", "OnFailure"] : ["OnSuccess"];
      companion.lines.push(...options.map((option) => `${option}=${service.name}`));
    }
  }

  return { steps: deploy(draft) };
};

/** A job has a handler, which may look like an application. The directory is applied again. */
const handler: Topic = (draft) => {
  const { choice } = draft;
  const job = addPart(draft, "work", "job", { hasTimer: choice.isTrue(0.8) });
  const next = addPart(draft, "next", choice.among(["daemon", "daemon", "daemon", "job"]));
  job.lines.push(`${choice.among(["OnSuccess", "OnFailure"])}=${next.name}`);

  const [follower, beside] = choice.isTrue(0.5) ? [job, next] : [next, job];
  follower.place = { beside };

  if (choice.isTrue(0.5)) {
    next.sections = "[Install]\nWantedBy=multi-user.target\n";
  }

  const between = choice.among(["wait", `stop ${next.name}`, "diff"]);
  return { steps: ["apply", between, "apply", choice.among(["diff", "apply"])], isInherited: true };
};

/** A target pulls in a job, and is started again. */
const target: Topic = (draft) => {
  const { choice, root } = draft;
  const batch = root.kind === "target" ? root : addPart(draft, "batch", "target");
  const task = addPart(draft, "task", "job", { isLoaded: choice.isTrue(0.7) });
  depend(batch, choice.among(["Wants", "Wants", "Requires"]), task);

  if (batch !== root && choice.isTrue(0.5)) {
    depend(batch, "Wants", root);
  }

  draft.subjects.push(batch.name);
  return { steps: [...deploy(draft), `start ${batch.name}`, `start ${batch.name}`] };
};

/** The root pulls in a global unit that the owner of m1 uses too, directly or through a unit of the machine's own. */
const ownUnit: Topic = (draft) => {
  const { choice, root } = draft;
  const shared = addPart(draft, "shared", "daemon", { isLoaded: true, place: "global" });
  depend(root, choice.among(["Wants", "Requires"]), shared);

  const startFirst = ({ name }: Part): Step[] => ["load", `systemctl start ${name}`, `start ${root.name}`];
  if (choice.isTrue(0.3)) {
    return { steps: startFirst(shared), mayBeRemoved: true };
  }

  const own = addPart(draft, "own", "daemon", { place: "own" });
  depend(own, choice.among(["Requires", "Requires", "BindsTo", "Wants"]), shared);

  const steps = choice.isTrue(0.4) ? startFirst(own) : [...deploy(draft), `systemctl start ${own.name}`];
  return { steps, mayBeRemoved: true };
};

/** A service fails, and its handler keeps running, like a maintenance page. */
const failureHandler: Topic = (draft) => {
  const service = chooseService(draft);
  const page = addPart(draft, "page", "daemon", draft.choice.isTrue(0.8) ? { place: "global" } : {});
  service.lines.push(`OnFailure=${page.name}`);

  return { steps: [...deploy(draft), "wait", `crash ${service.name}`], mayBeRemoved: true, hasFailure: true };
};

function drawRequest({ choice, subjects }: Draft): Step {
  const verb = choice.among(["put loaded", "put launched", "post loaded", "post launched", "cycle"]);
  return `${verb} ${choice.among(subjects)}`;
}

/** A client of fleet's API stops a required service, and starts it again. */
const requiredByApi: Topic = (draft) => {
  const { base } = addRequirement(draft, false);
  return { steps: ["apply", "wait", `cycle ${base.name}`, drawRequest(draft)] };
};

/** A client of either API stops a service that has pulled in another one. */
const userByApi: Topic = (draft) => {
  const { user } = addRequirement(draft, true);
  const method = draft.choice.among(["post", "post", "put"]);
  return { steps: ["apply", "wait", `${method} loaded ${user.name}`, drawRequest(draft)] };
};

/** A service fails, perhaps until it is replaced. Then it, or what it requires, is deployed or started. */
const failedService: Topic = (draft) => {
  const { choice } = draft;
  const { user, base } = addRequirement(draft, false);
  const others = ["apply", `start ${user.name}`, `restart ${base.name}`, `release ${base.name}`];
  const remedy = choice.isTrue(0.6) ? `replace ${base.name}` : choice.among(others);

  if (choice.isTrue(0.75)) {
    refuseStartAfter(user, `${user.name} failure`);
  }

  return { steps: ["apply", `crash ${user.name}`, remedy, `replace ${user.name}`], hasFailure: true };
};

/** A global service fails on one machine. */
const failedGlobal: Topic = (draft) => {
  const { name } = addPart(draft, "agent", "daemon", { place: "global" });
  const remedy = draft.choice.among(["apply", "apply", "apply", `start ${name}`]);

  return { steps: ["apply", `crash ${name}`, remedy], hasFailure: true };
};

/** A service does not start with the second revision of what it requires, until it is replaced too. */
const incompatibleRelease: Topic = (draft) => {
  const { user, base } = addRequirement(draft, false);
  const verb = draft.choice.among(["replace", "replace", "release"]);
  refuseStartAfter(user, `${base.name} start 2`);

  return { steps: ["apply", "wait", `${verb} ${base.name}`, `${verb} ${user.name}`], hasFailure: true };
};

/** The second start of a service never ends. */
const endlessStart: Topic = (draft) => {
  const check = 'if grep -q "slow.service start" {directory}/log; then exec sleep infinity; fi';
  const sections = `[Service]\nTimeoutStartSec=infinity\nExecStartPre=/bin/sh -c '${check}'\n`;
  const { name } = addPart(draft, "slow", "daemon", { place: "m1", sections });

  const restart = draft.choice.isTrue(0.5)
    ? [`restart --no-block ${name}`]
    : [`stop ${name}`, `start --no-block ${name}`];

  return { steps: ["apply", ...restart, "apply --timeout=10"], avoidsApply: true };
};

/** A job is only submitted, but its timer or target is loaded. */
const submittedJob: Topic = (draft) => {
  const { choice, root } = draft;
  const job = addPart(draft, "work", "job", { place: "m1", hasTimer: choice.isTrue(0.5) });
  const batch = job.hasTimer ? undefined : addPart(draft, "batch", "target", { place: "m1" });
  batch?.lines.push(`Wants=${job.name}`);

  const activation = `${choice.among(["load", "start"])} ${batch?.name ?? timerOf(job)} ${root.name}`;
  const removal = (): Step => `${choice.among(["unload", "unload", "stop"])} ${job.name}`;

  return { steps: ["submit", activation, removal(), removal()] };
};

export const topics: Readonly<Record<string, Topic>> = {
  relations,
  handler,
  target,
  ownUnit,
  failureHandler,
  requiredByApi,
  userByApi,
  failedService,
  failedGlobal,
  incompatibleRelease,
  endlessStart,
  submittedJob,
};
