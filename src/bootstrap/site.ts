import { checkMachine, type MachineFacts } from "../core/machine/probes/check.ts";
import { FlotillaError } from "../util/error.ts";
import type { ListedMachine } from "./cluster-file.ts";
import type { Login } from "./login.ts";
import { ownNodeIn } from "./member-files.ts";
import { forEachMachine, type Run } from "./run.ts";
import { checkMemberLogins, loginFrom } from "./sshd-access.ts";
import { type Survey, surveyMachine } from "./survey.ts";
import { isNodeEnough, judgeMachine, judgeTwins } from "./verdict.ts";

/** A machine of cluster.toml that can take part, with the connection for all steps on it. */
export interface Site extends Login {
  readonly facts: MachineFacts;
  readonly survey: Survey;
}

/** A member's login to the machine, as `sshd -C` describes it. Its settings count, and may differ from the operator's. */
function memberLogin({ file }: Run, machine: ListedMachine): string {
  const { address } = file.machines.find((other) => other.isMember && other !== machine) ?? machine;
  return loginFrom(address, machine);
}

/** Checks the machines. Those that cannot take part are reported and left out. */
export async function inspectMachines(run: Run, logins: readonly Login[]): Promise<Site[]> {
  const { report } = run;
  const members = run.file.machines.filter(({ isMember }) => isMember);
  const sites = await forEachMachine(run, logins, async (login): Promise<Site> => {
    const { machine, connection } = login;
    const facts = await checkMachine(connection, memberLogin(run, machine));
    const verdicts = [judgeMachine(machine, facts), await checkMemberLogins(login, members, logins)];
    const faults = verdicts.flatMap(({ faults }) => faults);
    for (const warning of verdicts.flatMap(({ warnings }) => warnings)) report.warn(machine.name, warning);
    if (faults.length > 0)
      throw new FlotillaError("machine-unfit", faults.map(({ message }) => message).join("; "), {
        hint: faults.flatMap(({ hint }) => hint ?? []).join("; ") || undefined,
      });
    const survey = await surveyMachine(connection);
    const node = !machine.isMember || isNodeEnough(facts.node) ? survey.node : ownNodeIn(survey.prefix);
    return { ...login, facts, survey: { ...survey, node } };
  });
  const twins = judgeTwins(sites.map(({ machine, facts }) => ({ name: machine.name, ...facts })));
  for (const [name, complaint] of twins) report.fail(name, complaint);
  return sites.filter(({ machine }) => !twins.has(machine.name));
}
