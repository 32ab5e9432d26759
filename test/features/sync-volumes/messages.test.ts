import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { describeKept } from "../../../src/features/rollouts/commands/release-snapshot.ts";
import { machine } from "../../core/cluster/state.ts";
import { leading } from "../../core/leader/leading.ts";
import { GIB } from "./volume.ts";

const name = "db.service";

const service = (standby) =>
  `[Service]\nExecStart=/bin/db\n[X-Flotilla]\nData=/srv/db\nDataStandby=${standby}\n`;

test("a warning about a machine's room gives its name", async () => {
  const [roomy, full] = ["a", "b"].map((letter) => ({
    ...machine(letter.repeat(32)),
    name: `node-${letter}`,
  }));

  const { machines, requests, pass } = await leading(roomy, full);
  machines[roomy.id].link.runVolumeEngine = async () => `private no\nfree ${9 * GIB}\n`;
  machines[full.id].link.runVolumeEngine = async () => "private no\nfree 0\n";

  const submitted = requests.submit([{ name, text: service("sync") }], { replace: false }, "key");
  await pass(1_000);
  assert.match(JSON.stringify(await submitted), "only one copy: machine node-b (");
});

test("a release that leaves a service without snapshots offers no return to one", () => {
  const told = (standby) => describeKept("db", { id: "1", time: "noon" }, parseUnit(name, service(standby)));
  assert.match(told("yes"), "rollback db --data");
  assert.not.match(told("sync"), "rollback");
});

test.run();
