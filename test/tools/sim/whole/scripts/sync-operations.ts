import { inhibited } from "../../../../../src/features/maintenance/scripts.ts";
import { isRollingRebootOn } from "../../../../../src/features/maintenance/state.ts";
import { MIRRORED } from "../mirrors.ts";
import { ledger } from "../themes/sync-volumes.ts";
import { scripted } from "./script.ts";
import { volumeTools } from "./sync-volumes.ts";

/** A rolling reboot with an inhibitor lock, a slow boot and a slow resynchronization, and reboots into a kernel without DRBD. */
const reboots = scripted([ledger], async (tools) => {
  const { world, operators, wait, expect, leader } = tools;
  const { mirrors, judge, clock } = world;
  const { record, mirrored } = volumeTools(tools);
  const state = () => leader().view.state;
  const untilOver = () => expect("stuck: the reboots do not end", () => !isRollingRebootOn(state()), 300_000);

  const [primary, secondary, spare] = await mirrored();
  const copies = () => [record().primary.id, record().secondary?.id].sort().join();
  const before = copies();
  const { off } = mirrors;

  mirrors.off = (machine) => {
    const peer = mirrors.devices.get(machine)?.peer;
    if (peer?.mount === "yes" && peer.order.mode !== "alone") {
      judge.object("a planned reboot suspends writes");
    }

    off(machine);
  };

  secondary.rebootRefusal = inhibited;
  await operators.reboot([secondary, primary], false, clock.now() + 60_000);
  await wait(20_000);
  if (record().phase !== "mirrored") judge.object("an inhibited reboot prevents a failover");
  await wait(70_000);
  secondary.rebootRefusal = undefined;
  await expect("stuck: the secondary does not reboot", () => !mirrors.devices.has(secondary.id));

  mirrors.failing.add(secondary.id);
  await tools.cutOff(secondary, 90_000);
  if (copies() !== before) judge.object("a planned reboot discards a copy");
  await expect("stuck: the secondary does not return", () => mirrors.devices.has(secondary.id));

  await wait(20_000);
  if (state().rebootTurn?.machine !== secondary.id) judge.object("the reboots go on with one copy");
  mirrors.failing.clear();
  await untilOver();
  if (state().rebootRound?.stopped) judge.object(`the reboots stop: ${state().rebootRound?.stopped}`);
  if (copies() !== before) judge.object("a planned reboot discards a copy");

  const { boot } = spare;

  // If its response is lost, the request may last longer than the reboot.
  const request = operators.reboot([spare, primary], false, clock.now() + 60_000);
  await expect("stuck: the spare does not reboot", () => spare.boot !== boot);

  mirrors.withoutModule.add(spare.id);
  await request;
  await untilOver();

  if (!state().rebootRound?.stopped?.includes("missing the kernel module drbd")) {
    judge.object("the reboots go on without the module");
  }

  await operators.reboot([spare], false, clock.now() + 60_000);
  await untilOver();
  if (state().rebootRound?.stopped) judge.object("a machine that had no module before stops the reboots");
  mirrors.off = off;
  mirrors.withoutModule.clear();
});

/** Both copies lose their power, and only one returns. */
const powerCuts = scripted([ledger], async (tools) => {
  const { world, operators, wait, leader } = tools;
  const { mirrors, judge, clock } = world;
  const { record, writing, mirrored } = volumeTools(tools);

  const declare = (lines: string) =>
    operators.submit({ ...ledger, text: ledger.text + lines }, "launched", clock.now() + 60_000);

  const cutPower = async (survivor: (typeof tools.machines)[number], dead: typeof survivor) => {
    for (const machine of [survivor, dead]) machine.powerOff();
    mirrors.failing.clear();
    survivor.powerOn();
    await wait(90_000);
  };

  let [primary, secondary] = await mirrored();
  await cutPower(secondary, primary);

  if (!leader().syncVolumes.statusOf(MIRRORED)?.problem?.includes("unless its disk failed")) {
    judge.object("the wait does not explain the risk");
  }

  mirrors.hasConsent = true;
  await declare("MaxDataLoss=1min\n");
  await writing();
  primary.powerOn();

  // A service that cannot move keeps writing to the secondary's disk after its own has failed.
  [primary, secondary] = await mirrored();
  await declare(`MaxDataLoss=1min\n[X-Fleet]\nMachineID=${primary.id}\n`);
  await mirrored();
  mirrors.failing.add(primary.id);
  await wait(70_000);
  await cutPower(primary, secondary);
  secondary.powerOn();
  await mirrored();
  if (record().hasDiskError) judge.object("a repaired disk error stays on record");
});

export const syncOperationScripts = { "sync-reboots": reboots, "sync-power-cuts": powerCuts };
