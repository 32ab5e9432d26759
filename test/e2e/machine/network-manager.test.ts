// NetworkManager considers a link its own, and resets the addresses and DNS settings that Flotilla has added.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { answersAt, hasAddress, watchAddress } from "../fixtures/address-watch.ts";
import { allowSlowStops, openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[dns]\n\n", ["systemd-resolved"], {
  profile: ["dbus-broker", "network-manager"],
});

await allowSlowStops(scene);
const { rig, expect, write } = scene;
const floating = `${rig.networks.privatePrefix}200`;
const LIMIT_MS = 30_000;
const watch = watchAddress(rig.machines, floating);
test.after(watch.stop);
test.after.each(() => assert.is(watch.counts.overlaps, 0, "two machines had the address"));

const changes = [
  "nmcli device reapply host0",
  "nmcli connection up host0",
  "systemctl restart NetworkManager",
];

const change = (machine: Machine, command: string) => machine.exec("sh", "-ec", `${command}; nm-online -qs`);

test("a virtual IP address survives every reconfiguration", async () => {
  const server = "ExecStart=/usr/bin/redis-server --protected-mode no --dir /tmp";
  await expect("start", write("app.service", "[Service]", server, "[X-Flotilla]", `Address=${floating}/24`));

  const home = await scene.home("app.service");
  for (const command of changes) {
    await change(home, command);
    await waitUntil(LIMIT_MS, `it answers after ${command}`, () => answersAt(floating, 6379));
    assert.match(await home.exec("ip", "route", "get", rig.hostAddress), `src ${home.address} `);
  }
});

test("NetworkManager does not bring back an address that has moved", async () => {
  const former = await scene.home("app.service");
  await expect("move", "app.service");

  for (const command of changes) {
    await change(former, command);
    assert.not(hasAddress(former, floating), command);
  }
});

test("the cluster's names resolve, and other names stay with the link's server, after every reconfiguration", async () => {
  const [machine] = rig.machines as [Machine];
  await change(
    machine,
    `ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl restart NetworkManager; nm-online -qs
    nmcli connection modify host0 ipv4.dns ${rig.hostAddress}; nmcli device reapply host0
    systemctl enable --now systemd-resolved`,
  );

  const home = await scene.home("app.service");

  const isRight = async () => {
    const script = "resolvectl --legend=no -4 query app.flotilla; resolvectl domain host0; true";
    const output = await machine.exec("sh", "-c", script);
    return (output.includes(home.address) || output.includes(floating)) && / ~\.\s/.test(output);
  };

  for (const command of ["true", ...changes]) {
    await change(machine, command);
    await waitUntil(LIMIT_MS, `names resolve after ${command}`, isRight);
  }
});

test.run();
