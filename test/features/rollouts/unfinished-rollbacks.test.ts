import { test } from "uvu";
import * as assert from "uvu/assert";
import { runProblem } from "../../../src/api/contract/run-problem.ts";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { served } from "../../api/served.ts";
import { buildClient, runClient } from "../../cli/flotillactl.ts";

const client = await buildClient();
test.after(client.remove);
const unit = "app.service";

const text = (version) =>
  `[Service]\nExecStart=/bin/x ${version}\n[X-Flotilla]\nData=/srv/app\nDataStandby=btrfs\n`;

async function withCluster(check) {
  const cluster = await served(["m1", "m2"]);

  const ctl = async (...args) => {
    const { stdout, stderr } = await runClient(client.file, args, { endpoint: `unix://${cluster.socket}` });
    return stdout + stderr;
  };

  try {
    await cluster.start({ [unit]: text(1) });
    await check(cluster, ctl);
  } finally {
    await cluster.end();
  }
}

test("an unfinished rollback is reported until the service starts, and is resumed with its own release", () =>
  withCluster(async ({ leader, start, ask, pass }, ctl) => {
    const rollback = async (more) =>
      (await ask("POST", "/v1/restore-points/rollback", { body: { unit, ...more } })).json;

    for (const version of [2, 3]) {
      const snapshot = {
        id: `before-${version}`,
        time: "2026-01-01T00:00:00.000Z",
        by: "flotilla-backup@app.service",
        machines: [],
      };

      await leader.propose({
        kind: "restore-points",
        datasets: [{ service: unit, snapshot, units: [unit], isKept: false }],
      });

      await start({ [unit]: text(version) });
      await pass(10_000);
    }

    const { release } = await rollback({ to: 1 });
    await ctl("stop", "--no-block", unit);
    await rollback({ release });
    await rollback({ release, isUnfinished: true });
    await pass(1_000);
    assert.match(await ctl("why", unit), /flotillactl rollback app.service --data/);
    assert.not.match(await ctl("why", unit), "flotillactl start");

    const problem = () => runProblem(viewUnit(leader, unit)!)?.kind;
    assert.is(problem(), "rollback-unfinished");

    for (const more of [{}, { to: 1 }]) assert.is((await rollback(more)).release, release);
    await start({ [unit]: text(1) });
    await ctl("stop", "--no-block", unit);
    assert.is(problem(), undefined);
  }));

test("destroy says that the data stay", () =>
  withCluster(async (_, ctl) => {
    assert.match(
      await ctl("destroy", "--no-block", unit),
      /data of app.service are kept.*data delete app.service/,
    );
  }));

test.run();
