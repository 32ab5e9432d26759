import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  describeDevice,
  type FenceDevice,
  fenceCommand,
  fenceDeviceSchema,
  fenceInput,
  powerOf,
  withoutSecrets,
} from "../../../src/core/lease/fence-device.ts";

const virsh: FenceDevice = {
  run: { kind: "agent", name: "fence_virsh" },
  settings: { ip: "192.0.2.1", plug: "m3" },
  secrets: { password: "hunter2", passphrase: "hunter2 and more" },
  delayMs: 0,
};

test("an agent is told everything on its stdin, one key=value a line", () => {
  assert.equal(fenceCommand(virsh, "off"), ["fence_virsh"]);
  assert.is(
    fenceInput(virsh, "off"),
    "action=off\nip=192.0.2.1\nplug=m3\npassword=hunter2\npassphrase=hunter2 and more\n",
  );
});

test("a command is a line for the shell, with the action as $1", () => {
  const pdu = { ...virsh, run: { kind: "command", line: "pdu $1 7" } } as const;
  assert.equal(fenceCommand(pdu, "status"), ["/bin/sh", "-c", "pdu $1 7", "fence", "status"]);
});

test("secrets are not in what people are shown, not even repeated by the agent", () => {
  assert.is(describeDevice(virsh), "fence_virsh ip=192.0.2.1 plug=m3");
  assert.is(withoutSecrets(virsh, "login root/hunter2 and more, hunter2: no"), "login root/***, ***: no");
});

test("status: 0 is on, 2 is off, anything else is not known", () => {
  assert.equal([0, 1, 2, 3, 124].map(powerOf), ["on", "unknown", "off", "unknown", "unknown"]);
});

test("no setting can say another action, or smuggle in a line", () => {
  const given = { run: virsh.run };
  const isGood = (settings: object) => fenceDeviceSchema.safeParse({ ...given, settings }).success;
  assert.is(isGood({ plug: "m3" }), true);
  assert.is(isGood({ action: "status" }), false);
  assert.is(isGood({ plug: "m3\naction=status" }), false);
  assert.is(isGood({ "plug=m3\naction": "status" }), false);
  assert.is(fenceDeviceSchema.safeParse({ run: { kind: "agent", name: "rm" } }).success, false);
  assert.equal(fenceDeviceSchema.parse(given), { ...given, settings: {}, secrets: {}, delayMs: 0 });
});

test.run();
