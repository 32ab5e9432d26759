// ssh2 cannot log in with a certificate, so this login runs the system's ssh. It supports only commands, which is all that
// bootstrap needs.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { Client } from "ssh2";
import { tailOf } from "../core/machine/ssh/channel.ts";
import { createLifetime } from "../core/machine/ssh/lifetime.ts";
import { type Connection, hostKeyPreference } from "../core/machine/ssh/ssh.ts";
import { describeTarget, type Target } from "../core/machine/ssh/target.ts";
import type { Clock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import type { Certificates } from "./identities.ts";

export interface CertificateLogin {
  readonly target: Target;
  readonly certificates: Certificates;
  readonly proxyCommand: string | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The timeout of the login, and of a silent connection. */
  readonly silenceMs: number;
}

/** Logs in to a machine that shows the pinned host key. Rejects with "machine-ssh-failed". */
export async function logInByCertificate(login: CertificateLogin): Promise<Connection> {
  const { target, clock, signal, silenceMs } = login;
  const at = describeTarget(target);
  const directory = mkdtempSync(join(tmpdir(), "flotilla-ssh-"));
  const knownHosts = join(directory, "known_hosts");
  writeFileSync(knownHosts, `pinned ${target.hostKey}\n`);
  const shared = ["-F", "/dev/null", "-T", "-S", join(directory, "s")];
  // Detached, because steps that have begun must finish after Ctrl-C.
  const ssh = (options: readonly string[], command: string) =>
    spawn("ssh", [...shared, ...options, "--", target.address, command], { detached: true });
  // cat ends with its input, so the login cannot outlive this process.
  const master = ssh(masterOptions(login, knownHosts), "echo; exec cat");
  const stderr = tailOf(master.stderr);
  const life = createLifetime();
  life.onEnd(() => {
    master.kill();
    rmSync(directory, { recursive: true, force: true });
  });
  const fail = (reason: string): void =>
    life.end(
      new FlotillaError("machine-ssh-failed", `login with your SSH certificate failed: ${reason}`, { at }),
    );
  master.on("error", ({ message }) => fail(message)).on("close", () => fail(stderr() || "disconnected"));
  const abort = (): void => fail("interrupted");
  signal.addEventListener("abort", abort);
  const cancel = clock.after(silenceMs, () => fail(`timed out after ${silenceMs} ms`));
  try {
    await life.during(new Promise((resolve) => master.stdout.once("data", resolve)));
  } finally {
    cancel();
    signal.removeEventListener("abort", abort);
  }
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void): void => {
    // If the master is gone, ssh must not make a connection of its own without the pinned key.
    const child = ssh(["-o", "ProxyCommand=false"], command);
    child.on("error", ({ message }) => fail(message));
    const channel = new Duplex({
      autoDestroy: false,
      emitClose: false,
      read: () => {},
      write: (chunk, _encoding, done) => child.stdin.write(chunk, done),
      final: (done) => child.stdin.end(done),
      destroy: (error, done) => {
        child.kill();
        done(error);
      },
    });
    child.stdin.on("error", (error) => channel.emit("error", error));
    child.stdout.on("data", (chunk) => channel.push(chunk));
    child.on("close", (exitCode) => channel.emit("close", exitCode));
    opened(undefined, Object.assign(channel, { stderr: child.stderr }));
  };
  const client = Object.assign(new Client(), { exec });
  const limitSilence = (): never => {
    throw new FlotillaError("internal", "the timeout of a certificate login cannot be changed", { at });
  };
  return { client, user: target.user, at, clock, life, limitSilence };
}

function masterOptions(
  { target, certificates, proxyCommand, silenceMs }: CertificateLogin,
  knownHosts: string,
): string[] {
  const settings = {
    BatchMode: "yes",
    PreferredAuthentications: "publickey",
    IdentitiesOnly: certificates.isInAgent ? "no" : "yes",
    StrictHostKeyChecking: "yes",
    CheckHostIP: "no",
    HostKeyAlias: "pinned",
    HostKeyAlgorithms: hostKeyPreference(target.hostKey).join(","),
    UserKnownHostsFile: `"${knownHosts}"`,
    GlobalKnownHostsFile: "/dev/null",
    ServerAliveInterval: Math.ceil(silenceMs / 4_000),
    LogLevel: "ERROR",
    ProxyCommand: proxyCommand ?? "none",
    ...(certificates.keyFiles.length === 0 ? { IdentityFile: "none" } : {}),
  };
  return [
    ...["-M", "-l", target.user, "-p", String(target.port)],
    ...certificates.keyFiles.flatMap((file) => ["-i", file]),
    ...Object.entries(settings).flatMap(([name, value]) => ["-o", `${name}=${value}`]),
  ];
}
