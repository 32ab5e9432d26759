// Through the mesh, a machine that is off looks like one whose mesh has stopped or whose public address has changed. This file
// tells them apart for the operator. No decision depends on it.

import { existsSync } from "node:fs";
import type { MachineRecord } from "../core/cluster/state.ts";
import { probeSshPort } from "../core/machine/probes/ssh-port.ts";
import { isSilence } from "../core/machine/ssh/budget.ts";
import type { Clock } from "../util/clock.ts";
import { FlotillaError } from "../util/error.ts";
import { readSettings } from "../util/text-file.ts";

const STATISTICS = "/proc/net/xfrm_stat";
const PROBE_MS = 3_000;

/** fail2ban may ban a host for five probes in ten minutes. */
const ANSWER_VALID_MS = 180_000;

/** A peer that is kept out sends more than this. A port scan does not. */
const STRAY_PACKETS_MAX = 1;
const WINDOW_MS = 60_000;

interface Outage {
  answeredAtMs: number;
  samples: readonly { readonly atMs: number; readonly dropped: number }[];
}

/** The packets that the mesh's filter has dropped on this member. */
function countDropped(): number {
  const text = existsSync(STATISTICS) ? readSettings(STATISTICS) : "";
  return Number(/XfrmInPolBlock\s+(\d+)/.exec(text)?.[1] ?? 0);
}

function describeSilence(publicAddress: string, answers: boolean, hasStranger: boolean): string {
  if (answers && hasStranger) {
    return `${publicAddress} answers, but the mesh's filter is refusing packets, so the machine probably sends from another address or port: make it send from its public_address and the mesh's port, or set mesh_filter = false in cluster.toml; then run bootstrap`;
  }

  if (!answers && !hasStranger) {
    return `if the machine is on, check its flotilla-mesh.service, and that its public address is still ${publicAddress}`;
  }

  return answers
    ? `${publicAddress} answers, so the mesh is broken: run flotillactl bootstrap cluster.toml, which starts flotilla-mesh.service and tests its UDP port`
    : `the mesh is refusing packets from an unlisted address, so its public address has probably changed from ${publicAddress}: correct public_address in cluster.toml, and run bootstrap; if a copy is running instead, start the original`;
}

type Connect<Options, Link> = (machine: MachineRecord, options: Options) => Promise<Link>;

/** Adds the diagnosis to the errors of `connect`. It never delays an attempt, so a probe's result appears in the next error. */
export function withMeshDiagnosis<Options, Link>(
  clock: Pick<Clock, "now">,
  connect: Connect<Options, Link>,
  network = { probeSshPort, countDropped },
): Connect<Options, Link> {
  const outages = new Map<string, Outage>();

  const diagnose = ({ id, port }: MachineRecord, address: string): string => {
    const outage = outages.get(id) ?? { answeredAtMs: -Infinity, samples: [] };
    outages.set(id, outage);

    const [nowMs, dropped] = [clock.now(), network.countDropped()];
    const recent = outage.samples.filter(({ atMs }) => nowMs - atMs < WINDOW_MS);
    const answerAgeMs = nowMs - outage.answeredAtMs;

    if (recent.every(({ atMs }) => nowMs - atMs > PROBE_MS)) {
      outage.samples = [...recent, { atMs: nowMs, dropped }];
      if (answerAgeMs > ANSWER_VALID_MS) {
        void network.probeSshPort({ address, port }, PROBE_MS).then((result) => {
          outage.answeredAtMs = result === "banner" ? nowMs : -Infinity;
        });
      }
    }

    const hasStranger = recent.some((sample) => dropped - sample.dropped > STRAY_PACKETS_MAX);
    return describeSilence(address, answerAgeMs < ANSWER_VALID_MS + WINDOW_MS, hasStranger);
  };

  return async (machine, options) => {
    try {
      const link = await connect(machine, options);
      outages.delete(machine.id);
      return link;
    } catch (error) {
      if (!machine.mesh || !machine.publicAddress || !(error instanceof FlotillaError) || !isSilence(error)) {
        throw error;
      }

      throw new FlotillaError(
        error.code,
        `${error.message}; ${diagnose(machine, machine.publicAddress)}`,
        error,
      );
    }
  };
}
