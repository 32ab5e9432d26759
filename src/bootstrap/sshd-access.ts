// The operator can log in to a machine, but its sshd may still reject the members, which come from other addresses.
// This file reads the settings that sshd would apply to each member's login, and names the one that excludes it.
// survey.ts calls `checkMemberLogins`.

import { isIP } from "node:net";
import { runScript } from "../core/machine/script.ts";
import { runAsRoot, runCommand } from "../core/machine/ssh/exec.ts";
import { shellScript } from "../util/shell-script.ts";
import type { ListedMachine } from "./cluster-file.ts";
import { contains } from "./firewall.ts";
import type { Login } from "./login.ts";
import type { MachineProblem } from "./verdict.ts";

/** A login to the machine from an address, as `sshd -C` describes it. */
export function loginFrom(address: string, machine: ListedMachine): string {
  const local = isIP(machine.address) === 0 ? "" : `,laddr=${machine.address}`;
  return `user=${machine.user},host=${address},addr=${address}${local},lport=${machine.port}`;
}

const valuesOf = (settings: string, keyword: string): string[] =>
  [...settings.matchAll(new RegExp(`^${keyword} (.+)$`, "gim"))].map(([, value = ""]) => value);

function matchesWildcard(pattern: string, text: string): boolean {
  const escaped = pattern.replace(/[\\^$.+()[\]{}|]/g, "\\$&");
  return new RegExp(`^${escaped.replaceAll("*", ".*").replaceAll("?", ".")}$`).test(text);
}

function matchesAddress(pattern: string, address: string): boolean {
  const [network = ""] = pattern.split("/");
  return isIP(network) === 0 ? matchesWildcard(pattern.toLowerCase(), address) : contains(pattern, address);
}

/** Matches USER or USER@HOST,... as sshd does. Undefined if the result depends on the client's name in DNS. */
function matchesUser(pattern: string, user: string, address: string, usesDns: boolean): boolean | undefined {
  const [, name = pattern, list = "*"] = /^(.*)@(.*)$/.exec(pattern) ?? [];
  if (!matchesWildcard(name, user)) return false;

  const hosts = list.split(",");
  if (usesDns && hosts.some((host) => /[a-z-]/i.test(host) && !host.includes(":"))) return undefined;

  const matching = hosts.filter((host) => matchesAddress(host.replace(/^!/, ""), address));
  return matching.length > 0 && !matching.some((host) => host.startsWith("!"));
}

/** The setting that rejects a login with one key, and the change that admits it. `settings` is output of sshd-access.sh. */
export function excludingSetting(
  settings: string,
  user: string,
  address: string,
): { readonly keyword: string; readonly change: string } | undefined {
  const usesDns = valuesOf(settings, "UseDNS").includes("yes");
  const groups = valuesOf(settings, "group");
  const isUser = (pattern: string) => matchesUser(pattern, user, address, usesDns);
  const isGroup = (pattern: string) => groups.some((group) => matchesWildcard(pattern, group));

  const admitsKey = (lists: string) =>
    lists.split(" ").some((list) => list === "any" || list === "publickey");

  const rules: [keyword: string, excludes: (value: string) => boolean, change: string][] = [
    [
      "DenyUsers",
      (value) => isUser(value) === true,
      `remove the pattern for \`${user}@${address}\` from DenyUsers`,
    ],
    ["AllowUsers", (value) => isUser(value) === false, `add \`${user}@${address}\` to AllowUsers`],
    ["DenyGroups", isGroup, `remove the groups of ${user} from DenyGroups`],
    ["AllowGroups", (value) => groups.length > 0 && !isGroup(value), `add \`${groups[0]}\` to AllowGroups`],
    ["PubkeyAuthentication", (value) => value === "no", "set `PubkeyAuthentication yes`"],
    [
      "AuthenticationMethods",
      (value) => !admitsKey(value),
      "set `AuthenticationMethods publickey` for that login",
    ],
    [
      "PermitRootLogin",
      (value) => user === "root" && ["no", "forced-commands-only"].includes(value),
      "set `PermitRootLogin prohibit-password`",
    ],
  ];

  const rule = rules.find(([keyword, excludes]) => {
    const values = valuesOf(settings, keyword);
    return keyword.startsWith("Deny") ? values.some(excludes) : values.length > 0 && values.every(excludes);
  });
  return rule && { keyword: rule[0], change: rule[2] };
}

/** Whether the machine sees the member's listed address. A router between them may translate it. */
async function isDirect({ connection, machine }: Login, to: ListedMachine): Promise<boolean> {
  const { stdout } = await runAsRoot(connection, ["ip", "-o", "route", "get", to.address]);
  return stdout.includes(` src ${machine.address} `) && !stdout.includes(" via ");
}

/** Checks whether the machine's sshd admits every member. Only a certain rejection is a fault. A mesh translates no address. */
export async function checkMemberLogins(
  { connection, machine }: Login,
  members: readonly ListedMachine[],
  logins: readonly Login[],
  hasMesh: boolean,
): Promise<Record<"faults" | "warnings", MachineProblem[]>> {
  const { user } = machine;
  const session = await runCommand(connection, ["printenv", "SSH_CONNECTION"]);
  const [operator = "", , reachedAt] = session.stdout.split(" ");
  const sources = [operator, ...members.map(({ address }) => address)];

  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("bootstrap/scripts/sshd-access.sh"),
    args: [user, ...sources.map((from) => loginFrom(from, machine))],
  });

  const [common = "", ...settings] = stdout.split(/^next\n/m);
  const [ofOperator, ...ofMembers] = sources.map((from, index) =>
    excludingSetting(common + (settings[index] ?? ""), user, from),
  );

  // Settings that reject the operator's working login are not those of the running sshd.
  const isEffective = operator !== "" && !ofOperator && valuesOf(common, "uncertain").length === 0;
  const found: Record<"faults" | "warnings", MachineProblem[]> = { faults: [], warnings: [] };

  // The members may use another address than the operator, and a machine's own connections bypass Tailscale.
  if (valuesOf(common, "server").includes("tailscaled")) {
    const isSameWay =
      (!machine.publicAddress && isIP(machine.address) === 0) || machine.address === reachedAt;

    const isCertain =
      members.some((member) => member !== machine) || valuesOf(common, "has-sshd").length === 0;

    if (isSameWay) {
      found[isCertain ? "faults" : "warnings"].push({
        message: `Tailscale SSH answers on port ${machine.port}, but other machines must log in to OpenSSH's sshd`,
        hint: "authorize your key for sshd; then run `tailscale set --ssh=false` on the machine, or give sshd another port and use that",
      });
    }
  }

  for (const [index, member] of members.entries()) {
    const setting = ofMembers[index];
    if (!setting) continue;

    const login = logins.find((other) => other.machine === member);
    const isCertain = isEffective && (hasMesh || (login !== undefined && (await isDirect(login, machine))));
    const lines = valuesOf(common, `at-${setting.keyword}`).join(" ");

    found[isCertain ? "faults" : "warnings"].push({
      message: `${setting.keyword} in sshd_config ${isCertain ? "excludes" : "may exclude"} user ${user} from ${member.name} (${member.address})`,
      hint: `${setting.change}${lines && ` (see ${lines})`}, and reload sshd`,
    });
  }

  return found;
}
