// The oracle's written scenarios. They follow systemd.unit(5) and the pages of the unit types, not Flotilla's source.
// Each setup is walked through every command, first as it stands and then with one of its units exclusive.
import { parseUnitName } from "../../../src/core/unit/name.ts";
import {
  daemon,
  deploysOwnUnits,
  EXCLUSIVE,
  failingJob,
  isTemplate,
  job,
  namedBy,
  type Scenario,
  type Step,
  simpleDaemon,
  slowJob,
  unit,
} from "./scenario.ts";

interface Setup extends Omit<Scenario, "steps"> {
  /** The steps that bring it up. The default starts the first unit. */
  readonly up?: readonly Step[];
  /** The steps that show what is special about it. */
  readonly special?: readonly Step[];
  /** The units that the commands name. The default is all but the templates. */
  readonly subjects?: readonly string[];
}

/** `app.service` has the first lines, and `db.service` the second. */
const pair = (name: string, app: string[], db: string[] = [], more: Partial<Setup> = {}): Setup => ({
  name,
  units: { "app.service": daemon(...app), "db.service": daemon(...db) },
  special: ["crash db.service"],
  ...more,
});

const afterDb = "After=db.service";
const bothUp = { up: ["start db.service", "start app.service"] };

const dependencies: Setup[] = [
  pair("wants", ["Wants=db.service"]),
  pair("wants-after", ["Wants=db.service", afterDb]),
  pair("requires", ["Requires=db.service"]),
  pair("requires-after", ["Requires=db.service", afterDb]),
  pair("requires-both-started", ["Requires=db.service", afterDb], [], bothUp),
  pair("requisite", ["Requisite=db.service", afterDb], [], bothUp),
  pair("binds-to", ["BindsTo=db.service", afterDb]),
  pair("part-of", ["PartOf=db.service", afterDb], [], bothUp),
  pair("wants-part", ["Wants=db.service"], ["PartOf=app.service"]),
  pair("sidekick", ["Wants=db.service"], ["BindsTo=app.service", "After=app.service"], {
    special: ["crash app.service"],
  }),
  pair("upholds", ["Upholds=db.service"]),
  pair("conflicts", ["Conflicts=db.service", afterDb], [], { special: ["start db.service"] }),
  pair("after", [afterDb], [], bothUp),
  pair("before", [], ["Before=app.service"], bothUp),
  pair("propagates-stop-to", ["PropagatesStopTo=db.service"], [], bothUp),
  pair("stop-propagated-from", ["StopPropagatedFrom=db.service"], [], bothUp),
  pair("stop-when-unneeded", ["Wants=db.service", afterDb], ["StopWhenUnneeded=yes"], {
    subjects: ["app.service"],
  }),
  pair(
    "joins-namespace-of",
    ["JoinsNamespaceOf=db.service", "[Service]", "PrivateTmp=yes"],
    ["[Service]", "PrivateTmp=yes"],
    bothUp,
  ),
  pair(
    "propagates-reload-to",
    ["PropagatesReloadTo=db.service", "[Service]", "ExecReload=/bin/kill -HUP $MAINPID"],
    ["[Service]", "ExecReload=/bin/kill -HUP $MAINPID"],
    { ...bothUp, special: ["systemctl reload app.service"] },
  ),
  pair(
    "wanted-by-service",
    [],
    ["BindsTo=app.service", "After=app.service", "[Install]", "WantedBy=app.service"],
  ),
  {
    name: "chain",
    units: {
      "web.service": daemon("Wants=app.service", "After=app.service"),
      "app.service": daemon("Requires=db.service", afterDb),
      "db.service": daemon(),
    },
  },
  {
    name: "shared-requirement",
    units: {
      "app.service": daemon("Requires=db.service", afterDb),
      "web.service": daemon("Requires=db.service", afterDb),
      "db.service": daemon(),
    },
    up: ["start app.service web.service"],
    subjects: ["app.service", "db.service"],
  },
  {
    name: "requires-mounts-for",
    units: {
      "app.service": daemon("RequiresMountsFor=/{prefix}data"),
      "data.mount": unit("[Mount]", "What=tmpfs", "Where=/{prefix}data", "Type=tmpfs"),
    },
  },
  {
    name: "slice",
    units: {
      "app.service": daemon("[Service]", "Slice=apps.slice"),
      "apps.slice": unit("[Slice]", "TasksMax=50"),
    },
    subjects: ["app.service"],
  },
  {
    name: "requires-host-unit",
    units: { "app.service": daemon("Requires=db.service", afterDb) },
    hostUnits: { "db.service": daemon() },
    special: ["systemctl restart db.service", "systemctl stop db.service"],
  },
];

const withMigration = (name: string, option: string, migration: string): Setup => ({
  name,
  units: {
    "app.service": daemon(`${option}=migrate.service`, "After=migrate.service"),
    "migrate.service": migration,
  },
});

const jobs: Setup[] = [
  withMigration("wants-job", "Wants", job()),
  withMigration("requires-job", "Requires", job()),
  withMigration("requires-remaining-job", "Requires", job("[Service]", "RemainAfterExit=yes")),
  { ...withMigration("wants-failing-job", "Wants", failingJob()), subjects: ["app.service"] },
  { ...withMigration("requires-failing-job", "Requires", failingJob()), subjects: ["app.service"] },
  { name: "job", units: { "app.service": job() } },
];

const services: Setup[] = [
  { name: "simple", units: { "app.service": simpleDaemon() }, special: ["finish app.service"] },
  {
    name: "restart-always",
    units: { "app.service": daemon("[Service]", "Restart=always") },
    special: ["crash app.service", "finish app.service"],
  },
  { name: "condition", units: { "app.service": daemon("ConditionPathExists=/nonexistent") } },
  { name: "assertion", units: { "app.service": daemon("AssertPathExists=/nonexistent") } },
  {
    name: "refuse-manual-start",
    units: { "app.service": daemon("Wants=db.service"), "db.service": daemon("RefuseManualStart=yes") },
  },
];

const handlers: Setup[] = [
  {
    name: "on-failure",
    units: { "app.service": daemon("OnFailure=alert.service"), "alert.service": job() },
    special: ["crash app.service"],
  },
  {
    name: "on-failure-daemon",
    units: { "app.service": daemon("OnFailure=spare.service"), "spare.service": daemon() },
    up: ["start app.service", "crash app.service"],
  },
  {
    name: "on-success",
    units: { "app.service": job("OnSuccess=report.service"), "report.service": job() },
  },
  {
    name: "on-failure-template",
    units: { "app.service": daemon("OnFailure=notify@%n.service"), "notify@.service": job() },
    special: ["crash app.service", "release notify@.service", "start app.service", "crash app.service"],
  },
];

const socket = (...lines: string[]): string => unit("[Socket]", "ListenStream={directory}/socket", ...lines);
const timer = unit("[Timer]", "OnActiveSec=100ms", "AccuracySec=1ms");
const path = unit("[Path]", "PathExists={directory}/trigger");
const removesTrigger = ["[Service]", "ExecStartPre=/bin/rm -f {directory}/trigger"];

const activation: Setup[] = [
  {
    name: "socket",
    units: { "app.socket": socket(), "app.service": daemon() },
    up: ["start app.socket", "connect"],
    special: ["finish app.service"],
    subjects: ["app.service"],
  },
  {
    name: "socket-required",
    units: { "app.socket": socket(), "app.service": daemon("Requires=app.socket", "After=app.socket") },
    up: ["start app.socket", "connect"],
  },
  {
    name: "socket-accept",
    units: {
      "app.socket": socket("Accept=yes"),
      "app@.service": unit("[Service]", "ExecStart={probe} %p {revision} connection", "StandardInput=socket"),
    },
    up: ["start app.socket", "connect"],
    special: ["release app@.service"],
  },
  { name: "timer-job", units: { "app.timer": timer, "app.service": job() } },
  { name: "timer-daemon", units: { "app.timer": timer, "app.service": daemon() } },
  {
    name: "timer-failing-job",
    units: {
      "app.timer": timer,
      "app.service": failingJob("OnFailure=alert.service"),
      "alert.service": job(),
    },
    subjects: ["app.timer"],
  },
  {
    name: "path-job",
    units: { "app.path": path, "app.service": job(...removesTrigger) },
    up: ["start app.path", "touch"],
  },
  {
    name: "path-daemon",
    units: { "app.path": path, "app.service": daemon(...removesTrigger) },
    up: ["start app.path", "touch"],
  },
];

const withMember = (name: string, target: string[], member: string[]): Setup => ({
  name,
  units: { "all.target": unit(...target), "app.service": daemon(...member) },
  special: ["crash app.service"],
});

const targets: Setup[] = [
  withMember("target-wants", ["Wants=app.service"], []),
  withMember("target-parts", ["Wants=app.service"], ["PartOf=all.target"]),
  withMember("target-requires", ["Requires=app.service"], []),
  withMember("target-upholds", ["Upholds=app.service"], []),
  withMember("wanted-by-target", [], ["PartOf=all.target", "[Install]", "WantedBy=all.target"]),
  withMember("required-by-target", [], ["[Install]", "RequiredBy=all.target"]),
];

const templates: Setup[] = [
  {
    name: "instances",
    units: { "worker@.service": daemon() },
    up: ["start worker@1.service worker@2.service"],
    special: [
      "restart worker@1.service",
      "release worker@.service",
      "stop worker@2.service",
      "release worker@.service",
    ],
  },
  ...["Wants", "Requires"].map((option) => ({
    name: `${option.toLowerCase()}-instance`,
    units: {
      "app.service": daemon(`${option}=worker@1.service`, "After=worker@1.service"),
      "worker@.service": daemon(),
    },
    special: ["release worker@.service", "restart worker@1.service", "stop worker@1.service"],
  })),
  {
    name: "target-instances",
    units: {
      "all.target": unit("Wants=worker@1.service worker@2.service"),
      "worker@.service": daemon("PartOf=all.target"),
    },
    special: ["release worker@.service", "restart worker@1.service", "stop worker@2.service"],
  },
];

/** A timer's job runs `systemctl` on a service that is up. */
const maintenance = (name: string, ...commands: string[]): Setup => ({
  name,
  units: {
    "app.service": daemon("[Service]", "ExecReload=/bin/kill -HUP $MAINPID"),
    "nightly.timer": timer,
    "nightly.service": job("[Service]", ...commands),
  },
  up: ["start app.service"],
  special: ["start nightly.timer"],
  subjects: ["app.service"],
});

const callers: Setup[] = [
  pair("starts-another", ["[Service]", "ExecStartPost=/bin/systemctl start db.service"]),
  pair("stops-another", ["[Service]", "ExecStartPre=/bin/systemctl stop db.service"], [], bothUp),
  {
    ...maintenance("timer-starts", "ExecStartPost=/bin/systemctl start app.service"),
    up: ["restart nightly.timer"],
    special: [],
  },
  maintenance("timer-restarts", "ExecStartPost=/bin/systemctl restart app.service"),
  maintenance("timer-reloads", "ExecStartPost=/bin/systemctl reload app.service"),
  maintenance(
    "cold-backup",
    "ExecStartPre=/bin/systemctl stop app.service",
    "ExecStopPost=/bin/systemctl start app.service",
  ),
  {
    name: "administrator",
    units: { "app.service": daemon() },
    special: ["systemctl restart app.service", "systemctl stop app.service", "leader"],
  },
  { name: "administrator-starts", units: { "app.service": daemon() }, up: ["systemctl start app.service"] },
];

const subjectsOf = ({ units, subjects }: Setup): readonly string[] =>
  subjects ?? Object.keys(units).filter((name) => !isTemplate(name));

function walk(setup: Setup): Scenario {
  const subjects = subjectsOf(setup);
  const { up = [`start ${Object.keys(setup.units)[0]}`], special = [] } = setup;
  const steps = [
    ...up,
    "leader",
    ...(special.length > 0 ? [...special, ...up] : []),
    ...subjects.flatMap((name) => [`restart ${name}`, `release ${name}`, `stop ${name}`, ...up]),
    ...subjects.slice(-1).flatMap((name) => [`replace ${name}`, `stop ${name}`]),
    "leader",
  ];

  return { ...setup, steps };
}

function withExclusive(scenario: Scenario, name: string): Scenario {
  return {
    ...scenario,
    name: `${scenario.name}/exclusive-${name.replace(/@?\.service$/, "")}`,
    units: { ...scenario.units, [name]: scenario.units[name] + EXCLUSIVE },
  };
}

/**
 * The scenario, and one more for each service that can be exclusive. The instances of a socket cannot. The cluster refuses a unit
 * whose handler has an exclusive template, which only a scenario that deploys its own units can show.
 */
function variantsOf(scenario: Scenario): Scenario[] {
  const names = Object.keys(scenario.units);
  const handlers = names.flatMap((name) => namedBy(scenario, name, "OnFailure", "OnSuccess"));
  const isHandlerTemplate = (name: string): boolean =>
    isTemplate(name) && handlers.some((handler) => parseUnitName(handler).template === name);

  const services = names.filter((name) => name.endsWith(".service"));
  const candidates = Object.values(scenario.units).some((text) => text.includes("Accept=yes"))
    ? []
    : services.filter((name) => deploysOwnUnits(scenario) || !isHandlerTemplate(name));

  return [scenario, ...candidates.map((name) => withExclusive(scenario, name))];
}

const setups = [dependencies, jobs, services, handlers, activation, targets, templates, callers].flat();

/** A short scenario with the units of a setup. */
function short(name: string, setupName: string, ...steps: Step[]): Scenario {
  const setup = setups.find((each) => each.name === setupName);
  if (setup === undefined) {
    throw new Error(`no setup is named ${setupName}`);
  }

  return { ...setup, name: `case-${name}`, steps };
}

/** Sequences that the walk lacks, and those in which release 0.10.0 differed. They are short enough for CI. */
const cases: Scenario[] = [
  short(
    "socket-release",
    "socket",
    "deploy app.socket",
    "connect",
    "release app.service",
    "leader",
    "restart app.service",
    "connect",
  ),
  short(
    "target-member",
    "target-wants",
    "start all.target",
    "restart app.service",
    "stop app.service",
    "leader",
    "start all.target",
  ),
  short(
    "required-unit",
    "requires-after",
    "start app.service",
    "restart db.service",
    "stop app.service",
    "leader",
    "stop db.service",
  ),
  short("migration", "wants-job", "start app.service", "leader", "release app.service"),
  short("upheld-unit", "upholds", "start app.service", "crash db.service", "leader"),
  short("handler", "on-failure", "deploy app.service", "crash app.service", "leader"),
  short("handler-template", "on-failure-template", "deploy app.service", "leader", "crash app.service"),
  short("wanted-instance", "wants-instance", "start app.service", "leader", "release worker@.service"),
  short("required-instance", "requires-instance", "start app.service", "leader", "restart app.service"),
  short("started-by-unit", "starts-another", "start app.service", "leader", "stop db.service"),
  short("parts", "part-of", ...bothUp.up, "restart db.service", "leader", "release db.service"),
  short(
    "ordered-deployment",
    "wants-after",
    "deploy app.service",
    "leader",
    "release app.service db.service",
  ),
  short(
    "ordered-commands",
    "requires-after",
    "start app.service db.service",
    "leader",
    "stop db.service app.service",
  ),
  short("interrupted-restart", "wants", "start app.service", "leader restart db.service"),
  short("interrupted-stop", "wants", "start app.service", "leader stop db.service"),
  short("interrupted-release", "wants", "start app.service", "leader replace db.service"),
  {
    name: "case-nightly-target",
    units: { "all.target": unit("Wants=job.service", "After=job.service"), "job.service": job() },
    steps: ["start all.target", "start all.target", "leader", "start all.target"],
  },
  {
    name: "case-ordered-start",
    units: {
      "app.service": daemon(afterDb),
      "db.service": daemon(),
      "setup.service": job("Before=db.service", "[Service]", "RemainAfterExit=yes"),
    },
    steps: [
      "start setup.service db.service app.service",
      "stop app.service db.service setup.service",
      "start setup.service db.service app.service",
    ],
  },
  {
    name: "case-stopped-timer",
    units: { "slow.timer": timer, "slow.service": slowJob() },
    steps: ["start slow.timer", "stop slow.timer", "leader", "finish slow.service"],
  },
  {
    name: "case-administrators-job",
    units: { "slow.service": slowJob() },
    steps: ["systemctl start --no-block slow.service", "leader", "finish slow.service"],
  },
];

export const shortScenarios: readonly Scenario[] = cases.flatMap(variantsOf);
export const table: readonly Scenario[] = [...shortScenarios, ...setups.map(walk).flatMap(variantsOf)];
