import { keeping } from "./copies.ts";

export interface UnitText {
  readonly name: string;
  readonly text: string;
  readonly isStartedByOthers?: true;
}

const nas: UnitText = {
  name: "srv-nas.mount",
  text: "[Unit]\nDescription=NAS\n[Mount]\nWhat=nas:/data\nWhere=/srv/nas\nType=nfs\n[X-Fleet]\nGlobal=true\n",
};

/** Its check is answered by its name. */
const checked = (unit: string, remedy: "restart" | "move" | "none"): string =>
  `HealthCheck=exec:${unit}\nHealthInterval=2s\nHealthTimeout=1s\nHealthRetries=2\nHealthStartPeriod=2s\nOnUnhealthy=${remedy}\n`;

/** Those that say how they are. */
export const checkedUnits = [
  "db-1.service",
  "db-2.service",
  "db-3.service",
  "store.service",
  "vault.service",
  "lonely.service",
];

const remedyOf = (n: number) => (n === 1 ? "restart" : n === 2 ? "move" : "none");

const database = (n: number, more = ""): UnitText => ({
  name: `db-${n}.service`,
  text: `[Unit]\nDescription=db ${n}${more}\nRequiresMountsFor=/srv/nas\n[Service]\nExecStart=/bin/db ${n}\nRestart=always
[X-Flotilla]\n${checked(`db-${n}.service`, remedyOf(n))}`,
});

export const disk: UnitText = {
  name: "srv-disk.mount",
  text: "[Unit]\nDescription=disk\n[Mount]\nWhat=/dev/disk/by-label/disk\nWhere=/srv/disk\nType=ext4\n",
};

const store: UnitText = {
  name: "store.service",
  text: `[Unit]\nRequiresMountsFor=/srv/disk\n[Service]\nExecStart=/bin/store\n[X-Flotilla]\nOnFailure=move\nOnFailureLimit=2\n${checked("store.service", "move")}`,
};

/** The same device, under another name: never both at once. */
export const alternative: readonly UnitText[] = [
  { ...disk, name: "srv-alt.mount", text: disk.text.replace("/srv/disk", "/srv/alt") },
  { name: "alt.service", text: store.text.replace("/srv/disk", "/srv/alt").replaceAll("store", "alt") },
];

/** On a volume that a driver attaches to the machine. */
export const vault: readonly UnitText[] = [
  {
    name: "srv-vault.mount",
    text: `[Unit]\nDescription=vault\n[Mount]\nWhat=/run/flotilla-volumes/vault\nWhere=/srv/vault\nType=ext4
[X-Flotilla]\nDriver=simulated\nVolume=vault\nDriverTimeout=5\n`,
  },
  { name: "vault.service", text: store.text.replace("/srv/disk", "/srv/vault").replaceAll("store", "vault") },
];

/** A service with data on its machine's own disk, what restores them there, and what saves them every few seconds. */
export const kept: readonly UnitText[] = [
  {
    name: keeping.restorer,
    isStartedByOthers: true,
    text: `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/restore\n[X-Fleet]\nMachineOf=${keeping.unit}\n[X-Flotilla]\nExclusive=yes\nRestore=${keeping.unit}\n`,
  },
  {
    name: keeping.saver,
    isStartedByOthers: true,
    text: `[Service]\nType=oneshot\nEnvironment=BACKUP_STOPPED=no\nExecStart=/bin/save\n[X-Fleet]\nMachineOf=${keeping.unit}\n[X-Flotilla]\nExclusive=yes\nBackup=${keeping.unit}\nMaxDataLoss=infinity\nBackupVerify=20s\n`,
  },
  {
    name: keeping.unit,
    text: `[Unit]\nRequires=${keeping.restorer}\nAfter=${keeping.restorer}\n[Service]\nExecStart=/bin/keep\nRestart=always\n[X-Flotilla]\nExclusive=yes\n`,
  },
  { name: "keep-backup.timer", text: "[Timer]\nOnUnitInactiveSec=1\n" },
];

const limitLines = (seconds: number): string => `MaxDataLoss=${seconds}s\nBackupMaxAge=${seconds}s`;

/** The same, with its copies on the disk of another machine. */
export const followed: readonly UnitText[] = kept.map(({ text, ...unit }) => ({
  ...unit,
  text: text
    .replace(/ExecStart=.bin.(restore|save)/, "Environment=BACKUP_COPY=\n$&")
    .replace("MaxDataLoss=infinity\nBackupVerify=20s", limitLines(5)),
}));

/** `followed`, with a directory that the leader can measure. Its standby is then replaced after a short absence. */
export const measured: readonly UnitText[] = followed.map((unit) => ({
  ...unit,
  text: unit.text.replace("ExecStart=/bin/save", "Environment=BACKUP_DIRECTORY=/srv/keep\n$&"),
}));

/** `followed`, with another limit for the loss in a failover and for the age of its copy. */
export const withLossLimit = (seconds: number): UnitText[] =>
  followed.map((unit) => ({ ...unit, text: unit.text.replace(limitLines(5), limitLines(seconds)) }));

/** Its address goes with it. */
export const reachable: UnitText = {
  name: "reachable.service",
  text: "[Service]\nExecStart=/bin/reachable\n[X-Flotilla]\nAddress=192.0.2.50/24\nOnFailure=move\n",
};

/** Taken back by a command, not by the end of a process. */
export const address: UnitText = {
  name: "address.service",
  text: "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/address add\nExecStop=/bin/address remove\n[X-Flotilla]\nExclusive=yes\n",
};

/** Many mounts of one machine. */
export const shelves: readonly UnitText[] = Array.from({ length: 10 }, (_, n) => ({
  name: `srv-shelf${n}.mount`,
  text: `[Mount]\nWhat=/dev/disk/by-label/shelf${n}\nWhere=/srv/shelf${n}\nType=ext4\n`,
}));

const free = (name: string): string => `[Service]\nExecStart=/bin/${name}\nRestart=always\n`;

/** Comes after one that may be elsewhere. */
const web: UnitText = {
  name: "web.service",
  text: `${free("web")}[X-Flotilla]\nAfter=db-1.service\nSticky=yes\n`,
};

/** Only so many on one machine. */
export const work = (n: number): UnitText => ({
  name: `work@${n}.service`,
  text: `${free("work %i")}[X-Flotilla]\nMaxPerMachine=${workMax}\nSpreadBy=zone\nMemory=200M\n`,
});

export const workMax = 2;

/** In the description of contents that do not start. */
export const broken = "broken";

/** In the description of a version that starts well, and crashes a few seconds later. */
export const crashesLate = "crashes late";

const single = (name: string, more = "", exclusive = "yes"): string =>
  `[Unit]\n${more}[Service]\nExecStart=/bin/${name}\n[X-Flotilla]\nExclusive=${exclusive}\n`;

export const lonely = (more = "", exclusive = "yes"): UnitText => ({
  name: "lonely.service",
  text: `${single("lonely", more, exclusive)}${checked("lonely.service", "move")}`,
});

/** Started again and again by something that is not bound to the lease itself. */
const ticking: readonly UnitText[] = [
  {
    name: "tick.service",
    isStartedByOthers: true,
    text: single("tick").replace("[Service]", "[Service]\nType=oneshot"),
  },
  { name: "tick.timer", text: "[Timer]\nOnUnitInactiveSec=1\n" },
];

const called: readonly UnitText[] = [
  { name: "call.service", isStartedByOthers: true, text: single("call") },
  { name: "call.socket", text: "[Socket]\nListenStream=/run/call\n" },
];

/** What every run begins with. */
export const firstUnits: readonly UnitText[] = [
  ...[nas, database(1), database(2), database(3), disk, store, ...vault, web, work(1), work(2), work(3)],
  ...[lonely(), reachable, ...ticking, ...called],
];

/** A larger cluster has more to do. */
export const fillersFor = (machines: number): readonly UnitText[] =>
  Array.from({ length: Math.max(0, machines - 4) }, (_, n) => ({
    name: `filler-${n}.service`,
    text: n % 2 === 0 ? free(`filler-${n}`) : single(`filler-${n}`),
  }));

/** What operators submit later: the same names, sometimes with other contents. */
export function texts(random: () => number): readonly UnitText[] {
  const chance = random();
  const more = chance < 0.5 ? "" : ` of ${Math.floor(random() * 5)}`;
  const freed = { ...database(1), text: database(1).text.replace("RequiresMountsFor=/srv/nas\n", "") };

  const [first, ...others] = [
    ...[chance < 0.1 ? freed : database(1, more), database(2, more), database(3), store, web],
    lonely(chance < 0.1 ? "Requires=db-3.service\n" : "", chance < 0.2 ? "no" : "yes"),
  ];

  return [
    ...[first!, ...others.map((unit) => tiedAtTimes(unit, random)), disk],
    ...[work(1), work(2), work(3), reachable, ...vault, ...alternative, ...ticking, ...called],
  ];
}

/** What does not start: where it replaces what did, that comes back. */
export const brokenTexts = (): readonly UnitText[] =>
  [database(1), database(2), store, web, lonely()].map((unit) => ({
    ...unit,
    text: `[Unit]\nDescription=${broken}\n${unit.text}`,
  }));

/** Sometimes a unit is to be with another one, which may run elsewhere. */
function tiedAtTimes(unit: UnitText, random: () => number): UnitText {
  if (random() > 0.15) return unit;

  const others = ["db-1", "db-2", "db-3", "store", "web", "lonely"].map((name) => `${name}.service`);
  const other = others[Math.floor(random() * others.length)]!;
  if (other === unit.name) return unit;

  return { ...unit, text: unit.text.replace("[Service]", `[Unit]\nRequires=${other}\n[Service]`) };
}
