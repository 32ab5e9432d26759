import { test } from "uvu";
import * as assert from "uvu/assert";
import { isSilence } from "../../src/core/machine/ssh/budget.ts";
import { withMeshDiagnosis } from "../../src/daemon/mesh.ts";
import { FlotillaError } from "../../src/util/error.ts";

const meshed = { id: "m2", port: 22, mesh: "10.77.0.0/16", publicAddress: "192.0.2.2" };

function scene() {
  const world = { nowMs: 0, code: "machine-silent", result: "silence", dropped: 70, probes: 0 };
  const connect = withMeshDiagnosis(
    { now: () => world.nowMs },
    async () => world.code && Promise.reject(new FlotillaError(world.code, "failed")),
    {
      countDropped: () => world.dropped,
      probeSshPort: async () => {
        world.probes++;
        return world.result;
      },
    },
  );

  /** Attempts a connection every 5 s, and returns the last error. */
  const after = async (seconds: number, machine: object = meshed) => {
    let error: FlotillaError;
    for (let elapsed = 0; elapsed < seconds; elapsed += 5) {
      world.nowMs += 5_000;
      error = await connect(machine, {}).catch((cause) => cause);
    }

    return error;
  };

  return { world, after };
}

test("a machine that answers only at its public address has a broken mesh, and is rarely probed", async () => {
  const { world, after } = scene();
  world.result = "banner";
  assert.match((await after(10)).message, "the mesh is broken");
  assert.ok(isSilence(await after(590)));
  assert.is(world.probes, 4);

  world.code = "";
  await after(5);
  Object.assign(world, { code: "machine-silent", result: "silence" });
  assert.match((await after(5)).message, "if the machine is on");
});

test("repeated packets from an unlisted address suggest a changed address", async () => {
  const { world, after } = scene();
  await after(5);
  world.dropped++;
  assert.match((await after(5)).message, "if the machine is on");

  world.dropped++;
  assert.match((await after(5)).message, "has probably changed from 192.0.2.2");
  assert.match((await after(60)).message, "if the machine is on");
});

test("a machine that answers while packets are refused probably sends from another port", async () => {
  const { world, after } = scene();
  world.result = "banner";
  await after(5);

  world.dropped += 2;
  assert.match((await after(5)).message, "or set mesh_filter = false");
});

test("other errors, and machines without a mesh, get no diagnosis", async () => {
  const { world, after } = scene();
  assert.is((await after(10, { ...meshed, mesh: undefined })).message, "failed");

  world.code = "machine-auth-failed";
  assert.is((await after(10)).message, "failed");
  assert.is(world.probes, 0);
});

test.run();
