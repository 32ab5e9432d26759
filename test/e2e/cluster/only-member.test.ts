import { test } from "uvu";
import { openReader } from "../../tools/docs/reader.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

const rig = await openTestRig(import.meta.url, { machines: 1, packages: poolPackages });
const [machine] = rig.machines;
const reader = await openReader(rig);
const run = (text: string, more = {}) => reader.run({ at: "only-member", text, ...more });
const deploy = "flotillactl bootstrap cluster.toml --yes && flotillactl apply app";

test("a single machine whose log is lost forms a new cluster, and its services keep their data", async () => {
  await run(`flotillactl init ${machine.address} --yes`);
  await run(`sed -i -E 's/size = "[0-9]+G"/size = "2G"/' cluster.toml && ${deploy}`);
  await run("echo precious >/var/lib/store/note", { on: "m1" });
  await run("systemctl disable --now flotillad && mv /var/lib/flotilla /var/lib/flotilla.old", { on: "m1" });
  await run("mv ./*.flotilla former");
  await machine.reboot();
  await machine.waitUp();
  await run(deploy);
  await run("systemctl is-active store && cat /var/lib/store/note", { on: "m1", expect: "precious" });
});

test.run();
