// The operator's login with the system's ssh. Its configuration supplies keys, agents and proxies. The cluster file decides the
// address, the user, the port and the host key.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KnownHosts, Login, SystemLogin } from "../../bootstrap/login.ts";
import type { Run } from "../../bootstrap/run.ts";
import { parseHostKey } from "../../core/machine/ssh/host-key.ts";
import { scaleTimeout } from "../../core/machine/ssh/lifetime.ts";
import {
  connectLimitMs,
  describeTarget,
  hostKeyChanged,
  hostKeyPreference,
  silenceLimitMs,
  type Target,
} from "../../core/machine/ssh/ssh.ts";
import { FlotillaError, hasCode } from "../../util/error.ts";
import { readSettings } from "../../util/text-file.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import {
  configuredFiles,
  readRevocations,
  refuseRevoked,
  revocationLines,
  revokedHint,
} from "./revoked-host-keys.ts";
import { directTo } from "./ssh-config.ts";
import { openMaster } from "./ssh-master.ts";
import { ownDirectory, sshArguments } from "./system-ssh.ts";

const fixedSettings = {
  BatchMode: "yes",
  ControlPersist: "no",
  ClearAllForwardings: "yes",
  ForwardAgent: "no",
  PermitLocalCommand: "no",
  RemoteCommand: "none",
  Tunnel: "no",
  ServerAliveCountMax: "3",
  CheckHostIP: "no",
  FingerprintHash: "sha256",
  HostKeyAlias: "pinned",
  UpdateHostKeys: "no",
  VerifyHostKeyDNS: "no",
};

/** Not every ssh knows these, so they are set only if it lists them. */
const optionalSettings = {
  ForkAfterAuthentication: "no",
  GSSAPIKeyExchange: "no",
  KnownHostsCommand: "none",
};

/** Rejects with "ssh-missing", "identity-missing", "host-key-changed", "host-key-refused", "aborted" or "machine-...". */
export async function logInWithSsh(
  global: GlobalOptions,
  run: Run,
  { target, keyFiles, isConfigured, rejectedKeys }: SystemLogin,
): Promise<Omit<Login, "machine">> {
  const { address, user, port, hostKey, sshHost: host = address } = target;
  const directory = ownDirectory();
  const knownHosts = join(directory, "known_hosts");
  writeFileSync(knownHosts, hostKey === undefined ? "" : `pinned ${hostKey}\n`);

  const { sshIdentityFile: _tried, ...options } = global;
  const { destination, configuration } = directTo(
    address,
    isConfigured
      ? sshArguments(options, { host, port, user }, {}, directory)
      : ["-F", "/dev/null", "-l", user, "-p", String(port), address],
  );

  const revocations = readRevocations(global, isConfigured ? configuration : configurationOf(global, target));
  const listFiles = revocations.listFiles.map((file) => `"${file}"`).join(" ");
  const revokedHosts = join(directory, "revoked_hosts");
  writeFileSync(revokedHosts, revocationLines(revocations));

  const isListed = (name: string): boolean => configuration.includes(`\n${name.toLowerCase()} `);
  const hasProxy = !run.jump && (isListed("ProxyCommand") || isListed("ProxyJump"));
  const hasOwnRoute = hasProxy || isListed("BindAddress") || isListed("BindInterface");
  const silenceMs = scaleTimeout(silenceLimitMs, run);
  const connectMs = hasProxy ? silenceMs : scaleTimeout(connectLimitMs, run);

  const settings = [
    ...Object.entries(optionalSettings).filter(([name]) => isListed(name)),
    ...Object.entries({
      ...fixedSettings,
      // The caller asks whether to trust a new key, before it runs a command.
      StrictHostKeyChecking: hostKey === undefined ? "accept-new" : "yes",
      HostKeyAlgorithms: hostKeyPreference(hostKey).join(","),
      UserKnownHostsFile: `"${knownHosts}"`,
      GlobalKnownHostsFile: `"${revokedHosts}"`,
      ...(!isConfigured && listFiles && { RevokedHostKeys: listFiles }),
      ConnectTimeout: Math.ceil(connectMs / 1000),
      ServerAliveInterval: Math.ceil(silenceMs / 4_000),
      ...(keyFiles.length > 0 && { IdentitiesOnly: "yes" }),
      ...(run.jump && { ProxyCommand: run.jump.proxyCommand }),
    }),
  ];

  const login = await openMaster({
    args: [
      ...keyFiles.flatMap((file) => ["-i", file]),
      ...settings.flatMap(([name, value]) => ["-o", `${name}=${value}`]),
      ...destination,
    ],
    socket: join(directory, "s"),
    user,
    at: describeTarget(target),
    signal: run.signal,
    patienceMs: run.patienceMs,
    limitMs: connectMs + silenceMs,
    hasProxy,
    rejectedKeys,
    explain: (stderr, isKeyRejected) => explainFailure(stderr, target, { hasOwnRoute, isKeyRejected }),
  });

  return { ...login, hostKey: parseHostKey(readSettings(knownHosts).replace(/^\S+/, "")).line };
}

export function configuredKnownHosts(global: GlobalOptions, target: SystemLogin["target"]): KnownHosts {
  const configuration = configurationOf(global, target);
  const revocations = readRevocations(global, configuration);
  return {
    files: configuredFiles(configuration, "userknownhostsfile"),
    alias: /^hostkeyalias (.+)/m.exec(configuration)?.[1],
    refuseRevoked: (key) => refuseRevoked(revocations, key),
  };
}

/** The output of `ssh -G` for the machine; empty without ssh. */
function configurationOf(
  global: GlobalOptions,
  { address, user, port, sshHost: host = address }: SystemLogin["target"],
): string {
  try {
    return directTo(address, sshArguments(global, { host, port, user }, {}, ownDirectory())).configuration;
  } catch (error) {
    if (hasCode(error, "ssh-missing")) return "";
    throw error;
  }
}

function explainFailure(
  stderr: string,
  target: Target,
  { hasOwnRoute, isKeyRejected }: Record<"hasOwnRoute" | "isKeyRejected", boolean>,
): FlotillaError {
  const at = describeTarget(target);
  const [, type, fingerprint] =
    /for the (\S+) key sent by the remote host is; (SHA256:[\w+/]+)/.exec(stderr) ?? [];
  if (type && fingerprint && target.hostKey && stderr.includes("Host key for pinned has changed")) {
    return hostKeyChanged({ type, fingerprint }, parseHostKey(target.hostKey), at);
  }

  if (/Host key verification failed|Bad server host key|no matching host key type/.test(stderr)) {
    // The frame of ssh's warning would only hide the reason.
    const reason = stderr.split("; ").filter((line) => !line.startsWith("@"));
    return new FlotillaError("host-key-refused", `ssh refused the host key: ${reason.join("; ")}`, {
      at,
      hint: /was revoked|revoked by/.test(stderr)
        ? revokedHint
        : "correct the host key or ssh's configuration, until ssh itself can log in",
    });
  }

  // The advice is part of the message, because callers replace the hint.
  if (stderr.includes("Too many authentication failures")) {
    return new FlotillaError(
      "machine-auth-failed",
      `${stderr}; to offer only one key, set IdentityFile and "IdentitiesOnly yes" in ~/.ssh/config`,
    );
  }

  if (stderr.includes("Permission denied (")) {
    return new FlotillaError(isKeyRejected ? "machine-auth-failed" : "identity-missing", stderr);
  }

  if (!hasOwnRoute && /connect to host|timed out during banner exchange/.test(stderr)) {
    return new FlotillaError("machine-unreachable", `cannot reach the machine: ${stderr}`, { at });
  }

  return new FlotillaError("machine-ssh-failed", `ssh failed: ${stderr || "no output"}`);
}
