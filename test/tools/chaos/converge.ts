import { sleep, systemClock } from "../../../src/util/clock.ts";
import { stateOf } from "../../e2e/fixtures/scene.ts";
import { LOCAL } from "./local.ts";
import { exclusiveUnits, plainUnits, type Site } from "./site.ts";

const LOOK_EVERY_MS = 250;

/** What is not yet as it should be, or undefined: every machine ready, every member led, every unit where it belongs and nowhere else. */
async function unfinished(site: Site): Promise<string | undefined> {
  const { machines } = await site.client().machines();
  const notReady = machines.find(({ status }) => status !== "ready");
  if (notReady) return `${notReady.address} is ${notReady.status}: ${notReady.statusReason}`;

  for (const machine of site.rig.machines) {
    if ((await site.client(machine).call("GET /v1/version")).leader === undefined) {
      return `${machine.name} knows no leader`;
    }
  }

  const { units } = await site.client().units();
  for (const name of [...exclusiveUnits, ...plainUnits]) {
    const unit = units.find((each) => each.name === name);
    const home = unit?.observed.find(({ machine }) => machine.id === unit.machine?.id);
    if (home?.active !== "active") return `${name} is ${home?.active ?? "nowhere"}: ${unit?.pending}`;
  }

  for (const name of exclusiveUnits) {
    const states = await Promise.all(site.rig.machines.map((machine) => stateOf(machine, name)));
    const active = states.filter((state) => state !== "inactive" && state !== "failed");
    if (active.length !== 1) return `systemd says of ${name}: ${states.join(", ")}`;
  }

  const isRecent = (last: { readonly atMs: number } | undefined) =>
    last !== undefined && systemClock.wall() - last.atMs < 1_000;

  if (!isRecent(site.recording.acks.at(-1))) return "redis acknowledges nothing";
  return isRecent(site.recording.readings.at(-1)) ? undefined : `${LOCAL} acknowledges nothing`;
}

/** What a device has switched off stays off until somebody switches it on. */
async function switchOn({ rig }: Site, onBoot: () => void): Promise<void> {
  const off = rig.machines.filter((machine) => !machine.isRunning());
  for (const _ of off) onBoot();
  await Promise.all(off.map((machine) => machine.boot()));
}

/** Waits until everything is as it should be; gives what still is not after `limitMs`. */
export async function converge(site: Site, limitMs: number, onBoot = () => {}): Promise<string | undefined> {
  const end = systemClock.now() + limitMs;
  for (;;) {
    if (site.desk) await switchOn(site, onBoot);
    const reason = await unfinished(site).catch((error: unknown) => String(error));
    if (reason === undefined || systemClock.now() > end) return reason;

    await sleep(systemClock, LOOK_EVERY_MS);
  }
}
