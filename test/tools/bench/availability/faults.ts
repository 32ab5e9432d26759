import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { LinkShape } from "../../rig/link.ts";
import { blackOut, type Machine } from "../../rig/machine.ts";
import { waitUntil } from "../../rig/process.ts";
import { throttle } from "../../rig/slow.ts";
import type { Bed } from "../bench.ts";
import { untilWriting } from "./outcome.ts";
import type { Site } from "./site.ts";

export interface Fault {
  readonly kind: string;
  /** No service can be reached for this long, so that is not counted as downtime. */
  readonly blackoutS?: number;
  /** The machines that boot as a part of the fault. */
  readonly boots?: "victim" | "others" | "all";
  readonly hitsLeader?: boolean;
  /** Resolves when the fault has ended. */
  inject(site: Site, victim: Machine): Promise<void>;
}

/** Whether --machines and --fault include this fault on a cluster of this size. */
export const isSelected = ({ machines, scenario }: Bed, size: number, { kind }: Fault): boolean =>
  (machines ?? size) === size && (scenario.faults?.some((word) => kind.includes(word)) ?? true);

const PRESSURE_S = 20;
const REBOOT_LIMIT_MS = 180_000;

export function shapeLinks({ cluster }: Site, shape: LinkShape): void {
  for (const { link } of cluster.rig.machines) link.shape(shape);
}

export const blackoutOfOne = (blackoutS: number): Fault => ({
  kind: "blackout of one machine",
  blackoutS,
  inject: (_, victim) => blackOut([victim], blackoutS),
});

export const blackoutOfAll = (blackoutS: number): Fault => ({
  kind: "blackout of all machines",
  blackoutS,
  inject: ({ cluster }) => blackOut(cluster.rig.machines, blackoutS),
});

export const packetLoss = (roundTripMs: number, seconds: number): Fault => ({
  kind: "packet loss",
  inject: async (site) => {
    shapeLinks(site, { roundTripMs, lossPercent: 3 });
    await sleep(seconds * 1000);
    shapeLinks(site, { roundTripMs });
  },
});

export const starvation: Fault = {
  kind: "starved machine",
  inject: (_, victim) => throttle(victim, PRESSURE_S, 0.05),
};

/** An upload from the machine to the host fills the queue of its link. */
export const saturation = (roundTripMs: number): Fault => ({
  kind: "saturated link",
  inject: async ({ cluster: { rig } }, victim) => {
    const sink = createServer((socket) => socket.on("error", () => socket.destroy()).resume());
    await once(sink.listen(0, rig.hostAddress), "listening");

    const target = `/dev/tcp/${rig.hostAddress}/${(sink.address() as AddressInfo).port}`;
    victim.link.shape({ roundTripMs, megabits: 20, queueMs: 600 });

    await Promise.all([
      once(sink, "connection", { signal: AbortSignal.timeout(PRESSURE_S * 1000) }),
      victim.exec(
        "systemd-run",
        "--collect",
        "timeout",
        `${PRESSURE_S}`,
        "bash",
        "-c",
        `cat /dev/zero >${target}`,
      ),
    ]);

    await sleep(PRESSURE_S * 1000);
    victim.link.shape({ roundTripMs });
    sink.close();
  },
});

/** Through logind, so that the units can move first. */
export const reboot: Fault = {
  kind: "reboot",
  boots: "victim",
  inject: async (_, victim) => {
    const before = victim.bootId();
    await victim.exec("systemd-run", "systemctl", "reboot");
    await waitUntil(REBOOT_LIMIT_MS, `${victim.name} reboots`, () => (victim.bootId() ?? before) !== before);
    await victim.waitUp();
  },
};

/** The machine stays off until its services run elsewhere. */
export const powerCut: Fault = {
  kind: "power cut",
  boots: "victim",
  inject: async (site, victim) => {
    await victim.vanish();
    await untilWriting(site);
    await victim.boot();
  },
};

export const powerCutOfLeader: Fault = { ...powerCut, kind: "power cut of the leader", hitsLeader: true };
