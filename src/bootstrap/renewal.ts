// Members whose certificates have expired cannot make TLS connections, so neither the API nor Raft can be used to
// repair them. This file detects that case over SSH, and gives those members new certificates. It also notices a state
// directory whose CA is outdated.

import { X509Certificate } from "node:crypto";
import { z } from "zod";
import { LOCAL_SOCKET } from "../api/client/endpoint.ts";
import { sudoFiles } from "../core/machine/files/files.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { type ClusterCredentials, certificatesIn } from "./authority.ts";
import { configuration, credentialFiles, hashOfText, memberCertificateFile } from "./member-files.ts";
import { controlService, runShell } from "./operations.ts";
import { forEachMachine, type Run, waitFor, withoutFailed } from "./run.ts";
import { inspectMachines, type TargetMachine } from "./survey.ts";

/** A certificate with less time left could expire while the members restart one at a time. */
const MARGIN_MS = 600_000;
const LEADER_LIMIT_MS = 60_000;
const trustedFile = `${configuration}/ca.crt`;

export const isRunningMember = ({ machine, survey }: TargetMachine): boolean =>
  machine.isMember && survey.isActive && survey.logBytes > 0;

const parseCertificates = (pem: string): X509Certificate[] =>
  certificatesIn(pem).map((one) => new X509Certificate(one));

/** Bootstrap replaces a missing file later. */
export const readCertificates = async (
  { connection, survey }: TargetMachine,
  path: string,
): Promise<X509Certificate[]> =>
  survey.hashes.has(path) ? parseCertificates(await runShell(connection, 'cat "$1"', [path])) : [];

/** Runs flotillactl on a member. Its socket needs no certificate. */
const runLocally = ({ connection, survey }: TargetMachine, ...args: readonly string[]): Promise<string> =>
  runShell(
    connection,
    'exec "$@"',
    [`${survey.prefix}/bin/flotillactl`, `--endpoint=unix://${LOCAL_SOCKET}`, ...args],
    {
      limitMs: LEADER_LIMIT_MS,
    },
  );

/** Undefined if the member does not answer, or needs a quorum that it lacks. */
export const askLocally = <T>(
  target: TargetMachine,
  schema: z.ZodType<T>,
  ...args: readonly string[]
): Promise<T | undefined> =>
  runLocally(target, ...args, "--json").then(
    (output) => schema.parse(JSON.parse(output)),
    () => undefined,
  );

/** @throws FlotillaError `state-outdated` if the members have replaced the CA of this state directory */
export async function expectCurrentAuthority(
  { state }: Run,
  targets: readonly TargetMachine[],
): Promise<void> {
  const [pem, members] = [state.read("ca.crt"), targets.filter(isRunningMember)];
  if (pem === undefined || members.some(({ survey }) => survey.hashes.get(trustedFile) === hashOfText(pem))) {
    return;
  }

  const own = parseCertificates(pem);
  const trusted = (await Promise.all(members.map((target) => readCertificates(target, trustedFile)))).flat();
  if (
    trusted.length === 0 ||
    trusted.some((one) => own.some(({ publicKey }) => publicKey.equals(one.publicKey)))
  ) {
    return;
  }

  throw new FlotillaError(
    "state-outdated",
    "the cluster's CA was replaced after this state directory was copied",
    {
      hint: "get the current directory from whoever ran --rotate ca or --recover; if it is lost, move this one aside and use --recover",
    },
  );
}

/** Members get the certificates of the state directory, even if another copy of it has issued later ones. */
export async function warnOfOlderState(
  { state, report }: Run,
  targets: readonly TargetMachine[],
): Promise<void> {
  for (const target of targets.filter(isRunningMember)) {
    const pem = state.read(`member-${target.machine.name}.crt`) ?? "";
    if (target.survey.hashes.get(memberCertificateFile) === hashOfText(pem)) {
      continue;
    }

    const [saved] = parseCertificates(pem);
    const [installed] = await readCertificates(target, memberCertificateFile);
    if (installed && (!saved || Date.parse(saved.validFrom) < Date.parse(installed.validFrom))) {
      report.warn(target.machine.name, {
        message:
          "its certificate is newer than this copy of the state directory, so bootstrap replaces it and restarts flotillad",
        hint: "to avoid that, get the current directory from whoever ran bootstrap last",
      });
    }
  }
}

async function hasExpired(
  { clock }: Run,
  target: TargetMachine,
  credentials: ClusterCredentials,
): Promise<boolean> {
  const { machine, survey } = target;
  const isCurrent = filesOf(machine.name, credentials).every(
    ({ path, text }) => survey.hashes.get(path) === hashOfText(text),
  );
  if (isCurrent && !survey.isStale) return false;

  const isOver = (end: string): boolean => Date.parse(end) < clock.wall() + MARGIN_MS;
  for (const path of [memberCertificateFile, trustedFile]) {
    const certificates = await readCertificates(target, path);
    if (certificates.length > 0 && certificates.every(({ validTo }) => isOver(validTo))) return true;
  }

  // An interrupted run may have written the files without restarting the member.
  const running =
    survey.isStale && (await askLocally(target, z.object({ certificateEnds: z.string() }), "version"));
  return running ? isOver(running.certificateEnds) : false;
}

const filesOf = (name: string, { members }: ClusterCredentials) =>
  [members.get(name) ?? []].flat().flatMap(credentialFiles);

/**
 * Gives new certificates to the running members whose own have expired, and returns the machines as they are then. Such members keep
 * their connections but cannot make new ones, so they have to restart together.
 */
export async function renewExpired(
  run: Run,
  targets: readonly TargetMachine[],
  credentials: ClusterCredentials,
): Promise<readonly TargetMachine[]> {
  const members = targets.filter(isRunningMember);
  const verdicts = await Promise.all(members.map((target) => hasExpired(run, target, credentials)));
  if (!verdicts.includes(true)) return targets;

  const listing = z.array(z.object({ member: z.string() }));
  const lists = await Promise.all(members.map((target) => askLocally(target, listing, "member", "list")));

  // A removed member must not get a valid certificate again.
  const isRemoved = ({ survey }: TargetMachine): boolean =>
    lists.some((list) => list?.every(({ member }) => member !== survey.identity?.id));

  const expired = members.filter((target, index) => verdicts[index] && !isRemoved(target));
  if (expired.length === 0) return targets;

  const what = "renew the expired certificate, and restart flotillad";
  if (run.isDry) {
    for (const { machine } of expired) run.report.changed(machine.name, what);
    return targets;
  }

  run.progress("renewing the certificates");

  const renew = () =>
    forEachMachine(run, expired, async ({ machine, connection }) => {
      await sudoFiles(connection).write(filesOf(machine.name, credentials));
      await controlService(connection, "restart");
      run.report.changed(machine.name, what);
    });

  // Without a quorum, no lease is left to protect.
  const withQuorum = members.find((_, index) => lists[index]);
  await (withQuorum ? inMaintenance(run, withQuorum, renew) : renew());
  return inspectMachines(run, withoutFailed(run, targets));
}

/** Keeps exclusive units running while the cluster has no leader. After an interruption, the maintenance ends by itself. */
async function inMaintenance(
  run: Run,
  target: TargetMachine,
  work: () => Promise<unknown>,
): Promise<unknown> {
  if ((await askLocally(target, z.object({ isOn: z.boolean() }), "maintenance", "status"))?.isOn)
    return work();

  await runLocally(target, "maintenance", "on", "--for=10min").catch((error) =>
    run.report.warn("cluster", {
      message: `exclusive units may restart, because not every machine has confirmed maintenance mode: ${describeError(error)}`,
    }),
  );

  await work();

  const limit = {
    ms: LEADER_LIMIT_MS,
    message: "the members have no leader after the renewal of their certificates",
    hint: "check `journalctl -u flotillad` on the members, then run bootstrap again; maintenance mode ends within 10 minutes",
  };

  return waitFor(run, limit, () => runLocally(target, "maintenance", "off"));
}
