import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { parseHostKey } from "../core/machine/ssh/host-key.ts";
import { hostKeyPreference } from "../core/machine/ssh/ssh.ts";
import { formatAddress } from "../core/raft/address.ts";
import { type ListedMachine, operatorAddress } from "./cluster-file.ts";
import type { Run } from "./run.ts";

/** The key that the machine must show: from cluster.toml, from an earlier run, or from known_hosts. */
export const expectedHostKey = async (run: Run, machine: ListedMachine): Promise<string | undefined> =>
  machine.hostKey ??
  run.state.hostKey(placeOf(machine)) ??
  (run.knownHostsFile === undefined ? undefined : await knownHostKey(machine, ["-f", run.knownHostsFile])) ??
  (await knownHostKey(machine, []));

/** Pins the key that a machine has shown. Asks first if the key was not expected, and reports a refusal. */
export async function trustHostKey(
  run: Run,
  {
    machine,
    hostKey,
    isExpected,
  }: { readonly machine: ListedMachine; readonly hostKey: string; readonly isExpected: boolean },
): Promise<boolean> {
  const { report, state } = run;
  const { fingerprint } = parseHostKey(hostKey);
  const shown = `${hostKey.split(" ")[0]} ${fingerprint}`;
  const at = formatAddress({ host: operatorAddress(machine), port: machine.port });
  const question = `${machine.name} (${at}) presents host key ${shown}. Trust this key`;
  // A dry run does not ask, because it changes nothing, and the real run would ask again.
  if (!isExpected && !run.isDry && !(await run.confirm(question))) {
    report.fail(machine.name, {
      message: `host key ${fingerprint} was not confirmed`,
      hint: "compare it with the output of `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the machine, then use --yes or set host_key in cluster.toml",
    });
    return false;
  }
  if (!isExpected) report.changed(machine.name, `trust host key ${shown}`);
  state.pinHostKey(placeOf(machine), hostKey);
  return true;
}

const placeOf = ({ address, port }: ListedMachine): string => `${address}:${port}`;

/** The strongest key for the machine in the operator's known_hosts. ssh-keygen can also read hashed lines. */
async function knownHostKey(machine: ListedMachine, options: readonly string[]): Promise<string | undefined> {
  const [address, port] = [operatorAddress(machine), machine.port];
  const host = port === 22 ? address : `[${address}]:${port}`;
  // ssh-keygen fails if there is no key. It may also be missing.
  const found = await promisify(execFile)("ssh-keygen", ["-F", host, ...options]).catch(() => undefined);
  const lines = (found?.stdout ?? "").split("\n").filter((line) => /^[^#@\s]\S* \S+ \S+/.test(line));
  const keys = lines.map((line) => line.split(" ").slice(1, 3).join(" "));
  const order: readonly string[] = [...hostKeyPreference(undefined), "ssh-rsa"];
  const rank = (key: string) => order.indexOf(key.split(" ")[0] ?? "");
  return keys.filter((key) => rank(key) >= 0).sort((a, b) => rank(a) - rank(b))[0];
}
