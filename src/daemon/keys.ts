// Reads a member's two kinds of credentials: its SSH key for the machines, and its TLS certificate for other members
// and clients. It also warns before that certificate expires.

import { X509Certificate } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import ssh2 from "ssh2";
import { expiryWarning } from "../api/contract/expiry.ts";
import { generateKeyPair } from "../core/machine/ssh/keys.ts";
import type { Identity } from "../core/machine/ssh/ssh.ts";
import type { Credentials } from "../core/raft/connection.ts";
import type { Clock } from "../util/clock.ts";
import { writeDurably } from "../util/durable-file.ts";
import { FlotillaError } from "../util/error.ts";
import type { Log } from "../util/log.ts";
import { readPem, readSettings } from "../util/text-file.ts";
import type { Config } from "./config.ts";

/** The SSH key of this member for machines. Without a configured key it makes one. */
export function readSshIdentity(config: Config): Identity {
  if (config.ssh_agent !== undefined) return { kind: "agent", socket: config.ssh_agent };

  const file = config.ssh_key ?? join(config.data_dir, "ssh_key");

  // A data directory may have an empty file from a power cut.
  if (config.ssh_key === undefined && !statSync(file, { throwIfNoEntry: false })?.size) {
    makeSshKey(file, config.name);
  }

  const passphrase = config.ssh_passphrase && read(config.ssh_passphrase, readSettings).trimEnd();
  const before = existsSync(`${file}.before`) ? { before: read(`${file}.before`) } : {};
  return { kind: "key", privateKey: read(file), ...(passphrase ? { passphrase } : {}), ...before };
}

/** What identifies this member to the others, and the CA that it trusts. */
export function readCredentials({ ca, cert, key }: NonNullable<Config["tls"]>): Credentials {
  return { ca: read(ca), cert: read(cert), key: read(key) };
}

/** When a certificate expires, in milliseconds since the epoch, and its fingerprint. */
export function certificateOf(cert: string): { certificateEndsMs: number; certificate: string } {
  const { validTo, fingerprint256 } = new X509Certificate(cert);
  return { certificateEndsMs: Date.parse(validTo), certificate: fingerprint256 };
}

/** `ssh-ed25519 AAAA...`; null for a key in an agent. */
export function publicKeyOf(identity: Identity): string | null {
  if (identity.kind === "agent") return null;
  const key = ssh2.utils.parseKey(identity.privateKey, identity.passphrase);
  return key instanceof Error ? null : `${key.type} ${key.getPublicSSH().toString("base64")}`;
}

function makeSshKey(file: string, name: string): void {
  const pair = generateKeyPair(`flotilla ${name}`);
  writeDurably(`${file}.pub`, `${pair.public}\n`, 0o644);
  writeDurably(file, pair.private);
}

function read(file: string, reader = readPem): string {
  try {
    return reader(file);
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("key-unreadable", "cannot read the key file", { at: file, cause });
  }
}

const DAY_MS = 86_400_000;

/** Warns once a day when this member's certificate is about to expire. */
export function watchCertificate(endsMs: number | null, clock: Clock, log: Log): void {
  const warning = expiryWarning("this member's certificate", endsMs, clock.wall());
  if (warning !== undefined) log("warning", warning);
  clock.after(DAY_MS, () => watchCertificate(endsMs, clock, log));
}
