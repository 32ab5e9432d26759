import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { probeMachine } from "../machine/probes/probe.ts";
import { parseHostKey } from "../machine/ssh/host-key.ts";
import { hostKeyPreference } from "../machine/ssh/ssh.ts";
import type { ListedMachine } from "./cluster-file.ts";
import { forEachMachine, type Run } from "./run.ts";

/** The machines with a confirmed host key. Finds all keys at once, then asks about each one that is not confirmed. */
export async function trustHostKeys(run: Run): Promise<{ machine: ListedMachine; hostKey: string }[]> {
  const { file, report, state } = run;
  const listed = file.machines.map((machine) => ({ machine }));
  const found = await forEachMachine(run, listed, async ({ machine }) => ({
    machine,
    key: await findHostKey(machine, run),
  }));
  const trusted = [];
  for (const { machine, key } of found) {
    const { hostKey, fingerprint, isTrusted } = key;
    const shown = `${hostKey.split(" ")[0]} ${fingerprint}`;
    const question = `${machine.name} (${placeOf(machine)}) presents host key ${shown}. Trust this key`;
    // A dry run does not ask, because it changes nothing, and the real run would ask again.
    if (!isTrusted && !run.isDry && !(await run.confirm(question))) {
      report.fail(machine.name, {
        message: `host key ${fingerprint} was not confirmed`,
        hint: "compare it with the output of `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the machine, then use --yes or set host_key in cluster.toml",
      });
      continue;
    }
    if (!isTrusted) report.changed(machine.name, `trust host key ${shown}`);
    state.pinHostKey(placeOf(machine), hostKey);
    trusted.push({ machine, hostKey });
  }
  return trusted;
}

const placeOf = ({ address, port }: ListedMachine): string => `${address}:${port}`;

/** The key that the machine must show: from cluster.toml, from an earlier run, or from known_hosts. Otherwise the key that it shows now. */
async function findHostKey(machine: ListedMachine, { state, identities: [identity], clock, signal }: Run) {
  const known = machine.hostKey ?? state.hostKey(placeOf(machine)) ?? (await knownHostKey(machine));
  if (known !== undefined)
    return { hostKey: known, fingerprint: parseHostKey(known).fingerprint, isTrusted: true };
  const target = { ...machine, hostKey: undefined };
  return { ...(await probeMachine({ target, identity, clock, signal })), isTrusted: false };
}

/** The strongest key for the machine in the operator's known_hosts. ssh-keygen can also read hashed lines. */
async function knownHostKey({ address, port }: ListedMachine): Promise<string | undefined> {
  const host = port === 22 ? address : `[${address}]:${port}`;
  // ssh-keygen fails if there is no key. It may also be missing.
  const found = await promisify(execFile)("ssh-keygen", ["-F", host]).catch(() => undefined);
  const lines = (found?.stdout ?? "").split("\n").filter((line) => /^[^#@\s]\S* \S+ \S+/.test(line));
  const keys = lines.map((line) => line.split(" ").slice(1, 3).join(" "));
  const order: readonly string[] = [...hostKeyPreference(undefined), "ssh-rsa"];
  const rank = (key: string) => order.indexOf(key.split(" ")[0] ?? "");
  return keys.filter((key) => rank(key) >= 0).sort((a, b) => rank(a) - rank(b))[0];
}
