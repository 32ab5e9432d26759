import { claimLine } from "../../../src/core/lease/claims.ts";
import { bootClockMs, type LeaseMachine, sleep } from "../../e2e/fixtures/lease-machine.ts";
import { waitUntil } from "../rig/process.ts";
import { type Attack, claim, type Finding, within } from "./attack.ts";

const name = "app.service";
const data = "/srv/app data";

/** The judge reads this file, to which an escaped process appends for as long as it lives. */
const beats = "/run/beats";
const beating = `trap "" TERM HUP; while :; do echo >>${beats}; sleep 0.02; done`;
const listen = (port: number): string => `redis-server --port ${port} --save "" --dir /tmp`;
const shell = (m: LeaseMachine, script: string): Promise<string> => m.machine.exec("sh", "-ec", script);

/** Runs a unit whose file shows nothing of what its script does. */
async function runScript(m: LeaseMachine, script: string): Promise<void> {
  await shell(m, `mkdir -p "${data}"; : >${beats}`);
  m.write("/run/app.sh", `${script} &\nexec sleep infinity\n`);

  const additions = [data, "6400/tcp", "6401/tcp", "22/tcp"].map(claimLine);
  await m.push({ name, text: "[Service]\nExecStart=/bin/sh /run/app.sh\n", additions });
  await m.link.gate(name, 1);
  await m.link.start(name);
}

async function escapeThrough(m: LeaseMachine, launcher: string, payload: string): Promise<Finding[]> {
  const boot = m.machine.bootId();
  m.write("/run/payload.sh", `${payload}\n${beating}\n`);
  await runScript(m, launcher);
  await waitUntil(20_000, "the process has escaped", () => m.read(beats).length > 25);

  const found = await m.link.findEscapes([name]);
  const deadlineMs = m.expire();
  let lastMs = deadlineMs;

  for (let seen = ""; bootClockMs() < deadlineMs + 3_000; await sleep(5)) {
    if (m.read(beats) !== seen) [seen, lastMs] = [m.read(beats), bootClockMs()];
  }

  return [
    claim("it is found", found.length > 0),
    within("its last write", lastMs - deadlineMs),
    claim("without a reboot", m.machine.bootId() === boot),
  ];
}

/** As a container daemon does it: in a scope and a mount namespace of its own. */
const inContainer =
  "systemd-run --scope --slice=system --unit=libpod-0123 unshare --mount sh /run/payload.sh";

const inService = "systemd-run -p Restart=always unshare --mount sh /run/payload.sh";

const escapes = [
  ["sudo su", "sudo su -c 'setsid sh /run/payload.sh'", `exec 3>>"${data}/log"`],
  ["a container that has no file open", inContainer, `mount --bind "${data}" /mnt`],
  ["another path to the data", inService, 'mount --bind /srv /mnt; exec 3>>"/mnt/app data/log"'],
  ["only the port", inService, `${listen(6400)} &`],
] as const;

/** Processes that use the data or the port of a unit from outside its cgroup. */
export const attacksOnClaims: readonly Attack[] = [
  ...escapes.map(([what, launcher, payload]) => ({
    name: `escape: ${what}`,
    isShort: false,
    run: (m: LeaseMachine) => escapeThrough(m, launcher, payload),
  })),
  {
    name: "no escape: shells, editors, readers and earlier listeners",
    isShort: false,
    run: async (m) => {
      await shell(m, `systemd-run --service-type=exec --unit=earlier ${listen(6401)}`);
      await runScript(m, `exec 3>>"${data}/log"; ${listen(6400)}`);

      const script = `cd "${data}"; touch log; exec sleep infinity 3<log 4>.log.swp 5>"${data}.restoring"`;
      await shell(m, `systemd-run --unit=administrator sh -c '${script}'; sleep 1`);

      const found = await m.link.findEscapes([name]);
      const afterMs = await m.gone(m.expire());
      await sleep(1_500);
      await m.hold();

      return [
        claim("nothing is found", found.length === 0),
        within("the unit", afterMs),
        ...["earlier", "administrator"].map((unit) =>
          claim(`${unit} survives`, m.pids(`system.slice/${unit}.service`).length > 0),
        ),
      ];
    },
  },
];
