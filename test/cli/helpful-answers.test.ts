import "../features.ts";
import * as assert from "uvu/assert";
import { findEverything } from "../features/apply/commands/generator.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("answers to ordinary mistakes");
const service = (options: string) => `[Service]\nExecStart=/bin/app\n[X-Flotilla]\n${options}\n`;

test("a command of another program gets its equivalent", async ({ run }) => {
  for (const [line, meant] of [
    ["deploy", "apply"],
    ["drain m1", "machine drain"],
    ["reboot m1", "machine reboot"],
    ["restore db", "backup restore"],
  ]) {
    assert.match(await run(2, line), `run flotillactl ${meant} `);
  }

  assert.match(await run(0, "restore status"), "was not restored");
});

test("help says that a command is unknown", async ({ run }) => {
  assert.match(await run(0, "help aply"), "Warning: unknown command 'aply'; did you mean apply?");
  assert.match(await run(0, "drain --help"), "Warning: unknown command 'drain'");
  assert.not.match(await run(0, "help"), "Warning");
});

test("a misspelt option gets the nearest one", async ({ write, run }) => {
  write({ "a.service": service("HealthChek=tcp:80"), "b.service": service("Colour=red") });
  assert.match(await run(1, "submit a.service"), "Hint: did you mean HealthCheck=?");
  assert.match(await run(1, "submit b.service"), "Hint: valid options: ");
});

test("apply names a mistake in the files although the cluster is unreachable", async ({
  write,
  run,
  place,
}) => {
  write({
    "good/a.service": service("Secret=absent.env"),
    "bad/a.service": service("HealthChek=tcp:80"),
    "shop/compose.yaml": "services: { web: { image: web, prots: [80] } }",
  });

  const apply = (directory, status = 4) =>
    run(status, `--endpoint unix://${place("none")} apply ${directory}`);
  assert.is((await apply("good")).match(/^Error/gm).length, 1);
  assert.match(await apply("bad"), /a.service:4: unknown option HealthChek=[\s\S]*cannot reach/);
  assert.match(await apply("shop"), /prots is not supported[\s\S]*cannot reach/);
  assert.match(await apply("nosuch", null), /^Error: .*nosuch/);
});

test("apply says how a service with snapshots can fail over, unless it has a limit", async ({
  cluster,
  write,
  run,
}) => {
  await cluster.leader.propose({ kind: "set-max-data-loss", limit: null });
  const declare = (options: string) =>
    write({
      "d/db.service": service(`Data=/var/lib/db\nDataBackup=/srv/db\n${options}`),
      "d/restic.env": "RESTIC_PASSWORD=x\n",
      "d/flotilla.toml": 'submit = ["db.service"]\n',
    });

  declare("DataInterval=1d");
  for (const command of ["apply d --dry-run", "apply d"]) {
    const output = await run(command === "apply d" ? 0 : 7, command);
    assert.is(output.match(/the service waits for it.*max_data_loss = "5min"/g)?.length, 1, output);
  }

  for (const options of ["MaxDataLoss=2d", "MaxDataLoss=0"]) {
    declare(options);
    assert.not.match(await run(0, "apply d"), "the service waits");
  }
});

test("the proxy with an address has a loss limit only if a drop-in gives it one", async (context) => {
  const { cluster, write, run } = context;
  await cluster.leader.propose({ kind: "set-max-data-loss", limit: null });
  findEverything(cluster);

  write({ "d/flotilla.toml": '[[render]]\ntemplate = "caddy.service"\nset.address = "192.0.2.250/24"\n' });
  assert.match(await run(7, "apply d --dry-run"), "the service waits for it");

  write({ "d/ingress.service.d/loss.conf": "[X-Flotilla]\nMaxDataLoss=infinity\n" });
  assert.not.match(await run(7, "apply d --dry-run"), "the service waits for it");
});

test.run();
