import { FlotillaError } from "../error.ts";
import { checkMachine, type MachineFacts } from "../machine/probes/check.ts";
import { type Connection, connectSsh, pinnedHostKey } from "../machine/ssh/ssh.ts";
import type { Target } from "../machine/ssh/target.ts";
import { logInByCertificate } from "./certificate-login.ts";
import type { ListedMachine } from "./cluster-file.ts";
import { trustHostKeys } from "./host-keys.ts";
import { ownNodeIn } from "./member-files.ts";
import { forEachMachine, type Run } from "./run.ts";
import { type Survey, surveyMachine } from "./survey.ts";
import { isNodeEnough, judgeMachine, judgeTwins } from "./verdict.ts";

/** A machine of cluster.toml that can take part, with the connection for all steps on it. */
export interface Site {
  readonly machine: ListedMachine;
  readonly hostKey: string;
  readonly connection: Connection;
  readonly facts: MachineFacts;
  readonly survey: Survey;
}

/** Connects to all machines and checks them. Machines that cannot take part are reported and left out. */
export async function visitMachines(run: Run): Promise<Site[]> {
  const opened = new Set<Connection>();
  try {
    const sites = await checkMachines(run, opened);
    for (const { connection } of sites) opened.delete(connection);
    return sites;
  } finally {
    // An open connection would keep the process from exiting.
    for (const { life } of opened) life.end(new FlotillaError("closed", "the machine was skipped"));
  }
}

async function checkMachines(run: Run, opened: Set<Connection>): Promise<Site[]> {
  const { file, report } = run;
  run.progress(`checking ${file.machines.length} machines`);
  const trusted = await trustHostKeys(run);
  const sites = await forEachMachine(run, trusted, async ({ machine, hostKey }): Promise<Site> => {
    const connection = await logIn({ ...machine, hostKey }, run);
    opened.add(connection);
    const facts = await checkMachine(connection);
    const { faults, warnings } = judgeMachine(machine, facts);
    for (const warning of warnings) report.warn(machine.name, warning);
    const [fault] = faults;
    if (fault)
      throw new FlotillaError("machine-unfit", faults.map(({ message }) => message).join("; "), fault);
    const survey = await surveyMachine(connection);
    const node = !machine.isMember || isNodeEnough(facts.node) ? survey.node : ownNodeIn(survey.prefix);
    return { machine, hostKey, connection, facts, survey: { ...survey, node } };
  });
  const twins = judgeTwins(sites.map(({ machine, facts }) => ({ name: machine.name, ...facts })));
  for (const [name, complaint] of twins) report.fail(name, complaint);
  return sites.filter(({ machine }) => !twins.has(machine.name));
}

/** Long, because a machine may be busy or far away. */
const silenceMs = 20_000;

/** Ends the connections. */
export function leaveMachines(sites: readonly Site[]): void {
  for (const { connection } of sites) connection.life.end(new FlotillaError("closed", "bootstrap finished"));
}

/** Tries the operator's certificates, and then the keys one after another. */
async function logIn(target: Target, { identities, certificates, clock, signal }: Run): Promise<Connection> {
  let refusal: unknown;
  try {
    if (certificates) return await logInByCertificate({ target, certificates, clock, signal, silenceMs });
  } catch (error) {
    refusal = error;
  }
  for (const identity of identities) {
    try {
      return await connectSsh({ target, identity, clock, signal, silenceMs }, pinnedHostKey(target));
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (error.code === "host-key-changed") throw hostKeyChanged(error, target);
      if (error.code !== "machine-auth-failed" && error.code !== "identity-invalid") throw error;
      if (!certificates) refusal = error;
    }
  }
  throw new FlotillaError("machine-auth-failed", "the machine rejected all of your SSH keys", {
    hint: `add your public key to the authorized_keys file of ${target.user} on the machine, or set identity under [ssh]`,
    cause: refusal,
  });
}

const hostKeyChanged = ({ code, message, at }: FlotillaError, { address, port }: Target): FlotillaError =>
  new FlotillaError(code, message, {
    at,
    hint: `if the machine was reinstalled, set host_key in cluster.toml to the key that \`ssh-keyscan -p ${port} ${address}\` prints; otherwise another host may be impersonating it`,
  });
