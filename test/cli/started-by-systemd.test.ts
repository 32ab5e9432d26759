import * as assert from "uvu/assert";
import { unitFilePath } from "../../src/core/lease/paths.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("commands on units that systemd starts");

const service = (unit = "", more = "") => `[Unit]\n${unit}\n[Service]\nExecStart=/bin/true\n${more}`;
const machineOf = (cluster, unit) => cluster.machines[cluster.home(unit)];

test("apply and stop reach the service of a socket, and say what they did", async ({
  write,
  run,
  cluster,
}) => {
  write({ "d/web.socket": "[Socket]\nListenStream=80\n", "d/web.service": service() });
  await run(0, "apply d");

  const machine = machineOf(cluster, "web.service");
  assert.is(await run(0, "stop web"), "No unit was running.\n");

  machine.become("web.service", "active");
  assert.match(await run(0, "why web"), "systemd started it");

  write({ "d/web.service": service("Description=2") });
  assert.match(await run(0, "apply d"), /will restart on[\s\S]*Unit web.service replaced/);
  assert.ok(machine.done.includes("restart web.service"));

  assert.match(await run(0, "stop web"), "Successfully stopped units [web.service]");
  assert.is(machine.active.get("web.service"), "inactive");

  machine.become("web.service", "active");
  machine.link.restart = async (unit) => {
    machine.become(unit, "failed");
    return "failed";
  };

  write({ "d/web.service": service("Description=3") });
  assert.match(await run(1, "apply d"), "unit web.service failed");
});

test("stop fails for a required unit, and reaches it afterwards even if it is only submitted", async ({
  write,
  run,
  cluster,
}) => {
  write({ "app.service": service("Requires=db.service"), "db.service": service() });
  await run(0, "submit db.service");
  await run(0, "start app.service");

  const machine = machineOf(cluster, "db.service");
  machine.become("db.service", "active");

  assert.match(await run(0, "stop app"), "no launched unit: db.service; run flotillactl stop db.service\n");
  assert.is(machine.active.get("db.service"), "active");

  await run(0, "stop db");
  assert.is(machine.active.get("db.service"), "inactive");

  await run(0, "start app");
  machine.become("db.service", "active");
  await run(0, "stop d*");
  assert.match(await run(1, "stop db"), /db.service is still running[\s\S]*required by app.service/);
});

test("unload names the target or socket for which a unit stays installed", async ({
  write,
  run,
  cluster,
}) => {
  write({
    "all.target": "[Unit]\nWants=web.service\n",
    "web.socket": "[Socket]\nListenStream=80\n",
    "web.service": service(),
  });

  for (const user of ["all.target", "web.socket"]) {
    await run(0, `load web.service ${user}`);
    assert.match(await run(1, "unload web --timeout 20"), `web.service stays loaded for ${user}`);

    machineOf(cluster, "web.service").become("web.service", "active");
    await run(0, "stop web");

    await run(0, "load web");
    await run(0, `unload web ${user}`);
  }
});

test("unload of a job that was only submitted warns that its timer keeps it", async ({ write, run }) => {
  write({ "job.timer": "[Timer]\nOnCalendar=2040-01-01\n", "job.service": service("", "Type=oneshot\n") });
  await run(0, "submit job.service");
  await run(0, "load job.timer");

  assert.match(await run(0, "unload job.service"), "Warning: unit job.service stays loaded for job.timer");
  assert.not.match(await run(0, "unload job.service job.timer"), "Warning");
});

test("apply warns of launched parts of a unit that it stops", async ({ write, run }) => {
  write({
    "d/app.service": service(),
    "d/agent.service": service("PartOf=app.service", "[X-Fleet]\nMachineOf=app.service\n"),
  });
  assert.not.match(await run(0, "apply d"), "also stops");

  write({ "d/flotilla.toml": 'load = ["app.service"]\n' });
  assert.match(await run(0, "apply d"), "Warning: the stop of app.service also stops agent.service");
  assert.not.match(await run(0, "apply d"), "also stops");
});

test("stop names the machine of an implicit instance that it leaves running", async ({
  write,
  run,
  cluster,
}) => {
  write({ "app.service": service("Wants=queue@1.service"), "queue@.service": service() });
  await run(0, "submit queue@.service");
  await run(0, "start app.service");
  machineOf(cluster, "app.service").become("queue@1.service", "active");

  assert.match(await run(0, "stop app"), /; on .*, run systemctl stop queue@1.service\n/);
});

test("apply loads a handler without running it, and refuses one that can be elsewhere", async ({
  write,
  run,
  units,
}) => {
  write({
    "d/app.service": service("OnFailure=alert.service"),
    "d/alert.service": service("", "Type=oneshot\n"),
  });

  assert.match(await run(1, "apply d"), "add MachineOf=app.service to [X-Fleet] of alert.service");
  assert.is(units.size, 0);

  write({ "d/alert.service": service("", "Type=oneshot\n[X-Fleet]\nMachineOf=app.service\n") });
  await run(0, "apply d");
  assert.equal(
    [units.get("app.service").desired, units.get("alert.service").desired],
    ["launched", "loaded"],
  );
});

test("apply launches an application that a job names, and says why it only loads a fallback", async ({
  write,
  run,
  units,
}) => {
  write({
    "d/app.service": service("OnFailure=page.service"),
    "d/page.service": service("", "[X-Fleet]\nMachineOf=app.service\n"),
    "d/setup.service": service("OnSuccess=app.service", "Type=oneshot\n[X-Fleet]\nMachineOf=app.service\n"),
  });

  assert.match(
    await run(0, "apply d"),
    /page.service: loaded\n +only loaded, because it is a handler of app.service/,
  );
  assert.is(units.get("app.service").desired, "launched");
});

test("apply does not launch a handler that the cluster has as loaded", async ({ write, run, units }) => {
  write({
    "d/export.timer": "[Timer]\nOnCalendar=2040-01-01\n",
    "d/export.service": service(
      "OnSuccess=purge.service",
      "Type=oneshot\n[X-Fleet]\nMachineOf=purge.service\n",
    ),
    "d/purge.service": service(),
  });

  // This is how 0.11.0 applied the directory.
  await run(0, "load d/export.service d/purge.service");
  await run(0, "start d/export.timer");

  for (const command of ["diff d", "apply d"]) {
    assert.match(
      await run(0, command),
      /3 unchanged[\s\S]*purge.service stays loaded.*flotillactl start purge.service/,
    );
  }

  write({ "d/purge.service": service("Description=changed") });
  await run(0, "apply d");
  assert.is(units.get("purge.service").desired, "loaded");

  write({ "d/flotilla.toml": 'load = ["purge.service"]\n' });
  assert.not.match(await run(0, "apply d"), "stays loaded");

  write({ "d/flotilla.toml": 'start = ["purge.service"]\n' });
  await run(0, "apply d");
  write({ "d/flotilla.toml": "" });
  assert.not.match(await run(0, "apply d"), "stays loaded");
  assert.is(units.get("purge.service").desired, "launched");
});

test("apply launches an application again that was running when it was stopped", async ({
  write,
  run,
  cluster,
  units,
}) => {
  write({
    "d/setup.service": service("OnSuccess=app.service", "Type=oneshot\n[X-Fleet]\nMachineOf=app.service\n"),
    "d/app.service": service(),
  });
  await run(0, "apply d");

  await run(0, "stop app");
  await run(0, "stop app");
  assert.not.match(await run(0, "apply d"), "stays loaded");
  assert.is(units.get("app.service").desired, "launched");

  cluster.machines[cluster.home("app.service")].become("app.service", "failed");
  await run(0, "stop app");
  write({ "d/app.service": service("Description=repaired") });
  await run(0, "load --replace d/app.service");
  assert.not.match(await run(0, "apply d"), "stays loaded");

  // A handler that was launched by mistake has ended long before anybody stops it.
  cluster.machines[cluster.home("app.service")].become("app.service", "inactive");
  await run(0, "stop app");
  assert.match(await run(0, "apply d"), "app.service stays loaded");
});

test("scale brings back a target's failed service, but does not repeat its jobs", async ({
  write,
  run,
  cluster,
}) => {
  write({
    "site@.target": "[Unit]\nWants=setup@%i.service web@%i.service\n",
    "web@.service": service(),
    "setup@.service": service("", "Type=oneshot\n"),
  });
  await run(0, "submit setup@.service web@.service");
  await run(0, "scale site@.target 1");

  const { done, become } = machineOf(cluster, "site@1.target");
  const starts = () => done.filter((line) => /^start .*@1/.test(line));
  become("setup@1.service", "inactive");
  become("web@1.service", "active");
  done.length = 0;

  for (const count of [1, 2]) await run(0, `scale site@.target ${count}`);
  assert.equal(starts(), []);

  become("web@1.service", "failed");
  await run(0, "scale site@.target 2");
  assert.equal(starts(), ["start web@1.service"]);

  await run(0, "start site@1.target");
  assert.equal(starts(), ["start web@1.service", "start site@1.target"]);
});

test("apply of a reverted target does not repeat its jobs", async ({ write, run, cluster }) => {
  const target = "[Unit]\nWants=migrate.service\n";
  write({ "d/all.target": target, "d/migrate.service": service("", "Type=oneshot\n") });
  await run(0, "apply d");

  const { link, become, done } = machineOf(cluster, "all.target");
  const { restart } = link;
  link.restart = async (unit) => {
    link.restart = restart;
    become(unit, "inactive");
    return "dependency";
  };

  write({ "d/all.target": `${target}Description=broken\n` });
  await run(1, "apply d");
  await cluster.pass(2_000);
  become("migrate.service", "inactive");
  done.length = 0;

  write({ "d/all.target": target });
  await run(0, "apply d");
  await cluster.pass(2_000);
  assert.not.ok(done.includes("start all.target"));
});

test("start of a running target beside a job's file runs the target's jobs, or warns", async ({
  write,
  run,
  cluster,
}) => {
  const job = service("", "Type=oneshot\n");
  write({
    "batch.target": "[Unit]\nWants=a.service b.service\n",
    "a.service": job,
    "b.service": job,
    "other.service": job,
  });
  await run(0, "load a.service b.service batch.target");
  await run(0, "start batch.target");

  const { done } = machineOf(cluster, "batch.target");
  done.length = 0;
  assert.not.match(await run(0, "start batch.target other.service"), "Warning");
  assert.ok(done.includes("start batch.target"));

  done.length = 0;
  write({ "other.service": service("Description=changed") });
  assert.match(await run(0, "start --replace batch.target other.service"), /Warning: .*start batch.target/);
  await run(0, "start --replace batch.target other.service");
  write({ "other.service": service("Description=rolled") });
  await run(0, "start --replace --rolling batch.target other.service");
  assert.not.ok(done.includes("start batch.target"));

  write({ "a.service": `${job}Nice=1\n` });
  assert.match(await run(0, "start --replace batch.target a.service"), /Warning: .*start batch.target/);
});

test("a job that was once started by hand is shown as failed when a later run fails", async ({
  write,
  run,
  cluster,
}) => {
  write({ "nightly.service": "[Service]\nType=oneshot\nExecStart=/bin/job\n" });
  await run(0, "start nightly.service");

  const machine = machineOf(cluster, "nightly.service");
  machine.become("nightly.service", "inactive");
  assert.match(await run(null, "why nightly"), "completed successfully");

  machine.become("nightly.service", "failed");
  assert.match(await run(null, "why nightly"), "nightly.service has failed");
  assert.match(await run(null, "ps"), /nightly.* failed/);
});

test("a second start skips a finished job, and reports a failed requirement once", async ({
  write,
  run,
  cluster,
}) => {
  write({
    "app.service": service("Requires=migrate.service db.service"),
    "migrate.service": service("", "Type=oneshot\n"),
    "db.service": service(),
  });
  await run(0, "submit migrate.service db.service");
  await run(0, "start app.service");

  const { become, done, results } = machineOf(cluster, "app.service");
  const starts = () => done.splice(0).filter((line) => /^start (app|db|migrate)/.test(line));
  become("db.service", "active");
  starts();

  await run(0, "start app");
  assert.equal(starts(), []);

  become("db.service", "failed");
  results.set("start db.service", "failed");
  assert.match(await run(1, "start app"), /app.service keeps running on .*, but db.service did not start/);
  await cluster.pass(60_000);
  assert.equal(starts(), ["start db.service"]);

  become("db.service", "active");
  await run(0, "start app");
});

test("a second start that skips a job brings back the machine's own units", async ({
  write,
  run,
  cluster,
}) => {
  write({
    "app.service": service("Wants=redis.service\nRequires=migrate.service db.service\nRequisite=vpn.service"),
    "migrate.service": service("", "Type=oneshot\n"),
  });
  await run(0, "submit migrate.service");
  await run(0, "start app.service");

  const { become, done, results } = machineOf(cluster, "app.service");
  const starts = () => done.splice(0).filter((line) => line.startsWith("start "));
  become("db.service", "active");
  starts();

  await run(0, "start app");
  assert.equal(starts(), ["start redis.service"]);

  become("redis.service", "failed");
  results.set("start redis.service", "failed");
  await run(0, "start app");

  become("db.service", "failed");
  results.set("start db.service", "failed");
  assert.match(await run(1, "start app"), "db.service did not start");
});

test("start and restart restore missing files, also those of a requirement", async ({
  write,
  run,
  cluster,
}) => {
  write({ "app.service": service("Requires=db.service"), "db.service": service() });
  await run(0, "start db.service app.service");

  const { files } = machineOf(cluster, "app.service");
  const paths = ["app.service", "db.service"].map(unitFilePath);

  for (const command of ["start app", "restart app", "start --replace app.service"]) {
    for (const path of paths) files.delete(path);
    await run(0, command);
    assert.ok(
      paths.every((path) => files.has(path)),
      command,
    );
  }
});

test("apply fails for a global unit that has failed on one machine, and start starts it there", async ({
  write,
  run,
  cluster,
}) => {
  write({ "d/agent.service": service("", "[X-Fleet]\nGlobal=true\n") });
  await run(0, "apply d");

  const machines = Object.values(cluster.machines);
  machines[0].become("agent.service", "failed");
  assert.match(await run(1, "apply d"), "agent.service: should be running but is not");

  await run(0, "start agent");
  assert.is(machines[0].active.get("agent.service"), "active");
  assert.not.ok(machines.some(({ done }) => done.includes("restart agent.service")));
});

test("restart does not stop an exclusive unit that it may not start", async ({ write, run }) => {
  write({ "db.service": service("RefuseManualStart=yes", "[X-Flotilla]\nExclusive=yes\n") });
  await run(0, "load db.service");

  assert.match(await run(1, "restart db"), "nothing was restarted");
});

test("the replacement of a template says that its instances keep their definition", async ({
  write,
  run,
}) => {
  write({ "web@.service": service() });
  await run(0, "load web@1.service");
  await run(0, "submit web@.service");
  write({ "web@.service": service("Description=2") });

  assert.match(await run(0, "submit --replace web@.service"), "1 instance keeps the former definition");
});

test("the health verdict names a unit that systemd started and keeps restarting", async ({
  write,
  run,
  cluster,
}) => {
  write({ "web.service": service() });
  await run(0, "load web.service");
  machineOf(cluster, "web.service").become("web.service", "auto-restart");

  assert.match(await run(0, "cluster status"), /web.service is restarting/);
});

test.run();
