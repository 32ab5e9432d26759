import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../../src/api/client/client.ts";
import { worded } from "../../../../src/core/cluster/events.ts";
import { restoreInto } from "../../../../src/features/datasets/commands/restore-into.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { served } from "../../../api/served.ts";

const SERVICE = "[Service]\nExecStart=/bin/x\n";

/** A service with an explicit backup unit. */
const backedUp = (name, variables, unit = "") => ({
  [`${name}.service`]: `${unit}${SERVICE}`,
  [`${name}-backup.service`]: [
    "[Service]\nType=oneshot\nExecStart=/bin/save",
    ...variables.map((variable) => `Environment=${variable}`),
    `[X-Fleet]\nMachineOf=${name}.service\n[X-Flotilla]\nBackup=${name}.service\n`,
  ].join("\n"),
});

const files = (directory) => [`BACKUP_DIRECTORY=${directory}`, "BACKUP_KIND=files"];

/** `onStep` is called for each command on the machine, and may throw. */
async function open(units, onStep = (_step) => {}) {
  const steps = [];
  const cluster = await served(["m1"], {
    backup: async (_machine, by, deed) => {
      if (deed.do === "list") return JSON.stringify([{ short_id: "1234abcd", time: "2026-01-01" }]);

      steps.push(`${deed.do} ${by} ${isActive("copy.service") ? "up" : "down"}`);
      await onStep(deed.do);
      return deed.do === "keep" ? "1234abcd of live.service\n" : "";
    },
    transfer: async (_from, _to, { source, target, snapshot }) => {
      steps.push(
        `transfer ${snapshot} ${source.by} ${target.by} ${isActive("copy.service") ? "up" : "down"}`,
      );
      await onStep("transfer");
    },
  });

  const isActive = (unit) => cluster.machines.m1.active.get(unit) === "active";
  await cluster.start({ ...backedUp("live", files("/srv/live")), ...units });

  const ask = async (body) =>
    (
      await cluster.ask("POST", "/v1/backups/into", {
        body: { unit: "live.service", do: "check", attempt: "0123abcd", ...body },
      })
    ).json;

  const interruption = new AbortController();
  const { signal } = interruption;
  const connection = { endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock, signal };
  const session = { client: createClient(connection), clock: systemClock, signal, connection };

  const restore = async (options = {}) => {
    let outcome: { code: string; message?: string } | undefined;
    restoreInto(session, "live.service", "copy.service", {
      timeout: 60,
      yes: true,
      json: true,
      ...options,
    }).then(
      () => (outcome = { code: "restored" }),
      (error) => (outcome = error),
    );

    while (outcome === undefined) await cluster.pass(5);
    return outcome;
  };

  return { ...cluster, steps, ask, restore, isActive, interrupt: () => interruption.abort() };
}

const copy = backedUp("copy", files("/srv/copy"));

test("services that do not match are refused before anything runs on a machine", async () => {
  const cluster = await open({
    ...copy,
    "bare.service": SERVICE,
    ...backedUp("nowhere", []),
    ...backedUp("same", files("/srv/live")),
    ...backedUp("nested", files("/srv/live/part")),
    ...backedUp("redis", ["BACKUP_DIRECTORY=/srv/redis", "BACKUP_KIND=redis"]),
    ...backedUp("two", [...files("/srv/two.dataset"), "BACKUP_MOUNTS=/srv/a:/srv/b"]),
    ...backedUp("hooked", [...files("/srv/hooked"), "RESTORE_AFTER=load"]),
    ...backedUp("frozen", ["BACKUP_DIRECTORY=/srv/live-2", "BACKUP_KIND=freeze"]),
    ...backedUp("user", files("/srv/user"), "[Unit]\nRequires=copy.service\n"),
  });

  try {
    const refusals = {
      live: /into itself/,
      "live-backup": /into itself/,
      unknown: /no such unit/,
      bare: /has no data directory/,
      nowhere: /has no data directory/,
      same: /both use \/srv\/live on machine/,
      nested: /both use \/srv\/live on machine/,
      redis: /kind files, but redis.service has data of kind redis/,
      two: /different numbers of data directories: 1 and 2/,
      hooked: /only one of .* has a restore hook/,
    };

    for (const [name, says] of Object.entries(refusals)) {
      assert.match((await cluster.ask({ into: `${name}.service`, do: "stage" })).error.message, says);
    }

    const dependent = await cluster.ask({ unit: "user.service", into: "copy.service", do: "stage" });
    assert.match(dependent.error.message, "stopping copy.service would also stop user.service");
    assert.equal(cluster.steps, []);
    assert.is((await cluster.ask({ into: "frozen.service" })).unit, "frozen.service");
  } finally {
    await cluster.end();
  }
});

/** Runs the command with `fault` at one step. */
async function restoreWith(faultyStep, fault, options = {}) {
  const cluster = await open(copy, (step) => step === faultyStep && fault(cluster));
  try {
    const sourceStart = cluster.machines.m1.started.get("live.service");
    const { code, message } = await cluster.restore(options);
    assert.ok(cluster.isActive("copy.service") && cluster.isActive("live.service"));
    assert.is(cluster.machines.m1.started.get("live.service"), sourceStart);

    return {
      code,
      message,
      steps: cluster.steps,
      events: JSON.stringify(cluster.replica.state.events.map(worded)),
    };
  } finally {
    await cluster.end();
  }
}

const TRANSFER = "transfer 1234abcd live-backup.service copy-backup.service up";
const onCopy = (...steps) => steps.map((step) => step.replace(" ", " copy-backup.service "));
const failure = () => Promise.reject(new FlotillaError("restore-no-room", "it is full"));

test("the target is down only for the swap, and is backed up afterwards", async () => {
  const { code, steps, events } = await restoreWith("", failure);
  assert.is(code, "restored");
  assert.equal(steps, [TRANSFER, ...onCopy("swap down", "keep up", "run up")]);
  assert.match(events, "copy.service was restored from snapshot 1234abcd of live.service");
});

test("a failure or Ctrl-C reverts the steps so far", async () => {
  const faults = [
    [failure, "restore-no-room", "restore-failed"],
    [(cluster) => cluster.interrupt(), "interrupted", "interrupted"],
  ];

  for (const [fault, inTransfer, inSwap] of faults) {
    const early = await restoreWith("transfer", fault);
    assert.equal([early.code, early.steps], [inTransfer, [TRANSFER, ...onCopy("revert up")]]);

    const late = await restoreWith("swap", fault);
    assert.equal([late.code, late.steps], [inSwap, [TRANSFER, ...onCopy("swap down", "revert down")]]);
    assert.not.match(late.events, "was restored");
  }
});

test("restored data that are not backed up are no success", async () => {
  const { code, message } = await restoreWith("run", failure);
  assert.is(code, "restore-not-saved");
  assert.match(message, /running with the restored data.*it is full/);
});

test("nothing is copied without confirmation, a snapshot, or support for a time", async () => {
  const cases = {
    // On a terminal the command would wait for an answer.
    ...(process.stdin.isTTY ? {} : { "not-confirmed": { yes: false } }),
    "backup-no-snapshot": { snapshot: "ffff" },
    "restore-none": { time: "2025-01-01T00:00:00Z" },
  };

  for (const [expected, options] of Object.entries(cases)) {
    const { code, steps } = await restoreWith("", failure, options);
    assert.equal([code, steps], [expected, []]);
  }
});

test.run();
