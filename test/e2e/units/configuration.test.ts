import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

// Services read their files at the paths in File= and Secret=, on both versions of systemd. Each prints what it reads
// into a file, so the tests judge by what the process itself has seen.

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 30000\n", [], {
  releases: ["bookworm", "trixie"],
});
const { rig, expect, home } = scene;
const [m1, m2] = rig.machines as [Machine, Machine];
const directory = `${rig.directory}/app`;
const sh = (machine: Machine, script: string): Promise<string> => machine.exec("sh", "-c", script);

function write(files: Readonly<Record<string, string | undefined>>): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    if (text === undefined) rmSync(path);
    else writeFileSync(path, text);
  }
}

/** Reads its configuration at the start and on SIGHUP. */
const program = `read_all() { (echo "$MODE"; eval "$READ") >"$RUNTIME_DIRECTORY/new" 2>&1; mv "$RUNTIME_DIRECTORY/new" "$RUNTIME_DIRECTORY/seen"; }
trap read_all HUP
read_all
while :; do sleep 0.2; done
`;

/** Like Mosquitto, it starts as root and drops its privileges. */
const broker = `[Unit]
ConditionPathExists=/etc/broker/passwd
[Service]
Environment=RUNTIME_DIRECTORY=/run/broker
EnvironmentFile=/etc/default/broker
Environment="READ=cat /etc/broker/main.conf /etc/broker/own.conf /etc/broker/passwd; find /etc/broker/conf.d -type f | sort | xargs cat"
ExecStartPre=+/usr/bin/install -d -o broker /run/broker
ExecStopPost=/bin/rm -r /run/broker
ExecStartPre=/bin/grep -q . /etc/broker/passwd
ExecStart=/usr/bin/setpriv --reuid=broker --regid=broker --clear-groups /bin/sh /usr/local/bin/program
ExecReload=/bin/sh -c '! grep -r invalid /etc/broker/conf.d'
ExecReload=/bin/kill -HUP $MAINPID
[X-Flotilla]
Exclusive=yes
ReloadOnChange=yes
HealthCheck=exec:! grep -q sick /run/broker/seen
File=conf.d:/etc/broker/conf.d main.conf:/etc/broker/main.conf defaults:/etc/default/broker
Secret=passwd:/etc/broker/passwd:broker
`;

const sandboxed = (options: string): string => `[Service]
RuntimeDirectory=%N
Environment="READ=cat /etc/%N/main.conf /etc/%N/passwd /etc/plain.conf /opt/%N/main.conf; touch /etc/%N/x"
ExecStart=/bin/sh /usr/local/bin/program
ExecReload=/bin/kill -HUP $MAINPID
${options}
[X-Fleet]
Global=true
[X-Flotilla]
ReloadOnChange=yes
File=site:/etc/%N plain.conf:/etc/plain.conf main.conf:/opt/%N/main.conf
Secret=passwd:/etc/%N/passwd
`;

const sandboxes = {
  strict: "User=broker\nProtectSystem=strict\nPrivateUsers=yes\nPrivateTmp=yes\nNoNewPrivileges=yes",
  dynamic: "DynamicUser=yes",
};

const seenBy = async (machine: Machine, name: string): Promise<string> =>
  (
    await sh(
      machine,
      `for i in $(seq 50); do [ -e /run/${name}/seen ] || sleep 0.1; done; cat /run/${name}/seen`,
    )
  )
    .trim()
    .replaceAll("\n", " ");

const listEtc = (): Promise<string> =>
  scene.onAll("find /etc -path /etc/flotilla -prune -o -printf '%p %y\\n' | sort; cat /etc/broker/main.conf");

/** Shows the journals after a failure, because the rig is gone by the time somebody looks. */
const step = (title: string, run: () => Promise<void>): void =>
  test(title, () =>
    run().catch(async (error) => {
      console.log(
        error,
        await scene.onAll("hostname; journalctl -q -o cat -n 30 -u broker -u strict -u dynamic"),
      );
      throw error;
    }),
  );

let etc = "";

step("each service sees its files at their paths, and the machines' /etc stays as it was", async () => {
  for (const [index, machine] of rig.machines.entries()) {
    await machine.exec("sh", "-c", 'printf %s "$1" >/usr/local/bin/program', "sh", program);
    await sh(
      machine,
      `useradd --system --uid ${700 + index} broker && mkdir -p /etc/broker/conf.d && cd /etc/broker &&
      echo packaged | tee main.conf conf.d/packaged.conf ../plain.conf && echo own >own.conf`,
    );
  }

  etc = await listEtc();
  write({
    "broker.service": broker,
    ...Object.fromEntries(
      Object.entries(sandboxes).map(([name, text]) => [`${name}.service`, sandboxed(text)]),
    ),
    "conf.d/a.conf": "a1\n",
    "conf.d/more/b.conf": "b1\n",
    "site/main.conf": "site1\n",
    "main.conf": "main1\n",
    "plain.conf": "plain1\n",
    defaults: "MODE=first\n",
    passwd: "secret1\n",
  });
  await expect("apply", "--yes", directory);

  assert.is(await seenBy(await home("broker.service"), "broker"), "first main1 own secret1 a1 b1");
  for (const machine of [m1, m2]) {
    for (const name of Object.keys(sandboxes)) {
      assert.match(
        await seenBy(machine, name),
        /^site1 secret1 plain1 main1 touch: .*Read-only file system$/,
      );
    }
  }

  assert.is(await listEtc(), etc);
});

step("no other user can read a secret", async () => {
  const search = "grep -rls secret1 /run/flotilla-files /etc /run/systemd/system || :";
  const asUser = (user: string): string =>
    `setpriv --reuid=${user} --regid=nogroup --clear-groups sh -c '${search}'`;
  for (const user of ["nobody", "broker"]) assert.is(await scene.onAll(asUser(user)), "");

  const inside = `nsenter -m -t $(systemctl show -P MainPID broker) ${asUser("nobody")}`;
  assert.is(await sh(await home("broker.service"), inside), "");
});

step("the files follow a move, to a user with another ID", async () => {
  for (const machine of [m1, m2]) {
    const from = await home("broker.service");
    if (from === machine) continue;

    await expect("move", "broker", machine.name);
    assert.is(await seenBy(machine, "broker"), "first main1 own secret1 a1 b1");
    assert.not.match(await sh(from, "ls /run/flotilla-files"), "broker.service.view");
  }
});

step("a package that replaces its file does not take the service's away", async () => {
  const machine = await home("broker.service");
  await sh(machine, "cd /etc/broker && sed -i s/x/x/ main.conf && sed -i s/own/own2/ own.conf");
  await sh(machine, "rm /run/broker/seen && systemctl reload broker");
  assert.is(await seenBy(machine, "broker"), "first main1 own2 secret1 a1 b1");
  await sh(machine, "sed -i s/own2/own/ /etc/broker/own.conf");
});

step("a release changes, adds and removes files, and a rollback undoes that", async () => {
  write({
    "conf.d/a.conf": undefined,
    "conf.d/c.conf": "c1\n",
    passwd: "secret2\n",
    defaults: "MODE=second\n",
  });
  const { stdout } = await scene.ctl(["diff", directory]);
  for (const name of ["conf.d/a.conf", "conf.d/c.conf"]) assert.match(stdout, name);

  await expect("apply", "--yes", directory);
  const machine = await home("broker.service");
  assert.is(await seenBy(machine, "broker"), "second main1 own secret2 c1 b1");

  await expect("rollback", "broker");
  assert.is(await seenBy(machine, "broker"), "first main1 own secret1 a1 b1");
});

const reloaded = "second main2 own secret3 c1 d1";

step("a reload brings changed, added and removed files to the same processes", async () => {
  await expect("apply", "--yes", directory);
  const machine = await home("broker.service");
  const starts = () =>
    Promise.all([
      startOf(machine, "broker"),
      ...[m1, m2].flatMap((each) => Object.keys(sandboxes).map((name) => startOf(each, name))),
    ]);

  const before = await starts();
  write({
    "conf.d/more/b.conf": undefined,
    "conf.d/d.conf": "d1\n",
    "site/main.conf": "site2\n",
    "main.conf": "main2\n",
    "plain.conf": "plain2\n",
    passwd: "secret3\n",
  });
  const { code, stdout, stderr } = await scene.ctl(["apply", "--yes", directory]);
  assert.is(code, 0, stderr);
  assert.match(stdout + stderr, "will reload");

  assert.is(await seenBy(machine, "broker"), reloaded);
  for (const each of [m1, m2]) {
    for (const name of Object.keys(sandboxes))
      assert.is((await seenBy(each, name)).replace(/ touch.*/, ""), "site2 secret3 plain2 main2");
  }

  assert.equal(await starts(), before);
});

for (const [what, text, reason] of [
  ["the reload", "invalid", /ExecReload=/],
  ["the health check", "sick", /unhealthy/],
] as const) {
  step(`the former files return to the same process if ${what} fails`, async () => {
    const machine = await home("broker.service");
    const before = await startOf(machine, "broker");
    write({ "conf.d/e.conf": `${text}\n` });
    const { stderr } = await scene.refused("apply", "--yes", directory);
    write({ "conf.d/e.conf": undefined });

    assert.match(stderr, reason, stderr);
    assert.match(stderr, "rolled back", stderr);
    assert.is(await seenBy(machine, "broker"), reloaded);
    assert.is(await startOf(machine, "broker"), before);
  });
}

step("a command sees the files of a running and of a stopped service", async () => {
  const read = (command: string): Promise<string> =>
    expect("--ssh-identity-file", rig.keyFile, command, "broker", "cat", "/etc/broker/main.conf");

  assert.match(await read("exec"), "main2");
  await expect("stop", "broker");
  assert.match(await read("run"), "main2");
  assert.not.match(await scene.onAll("ls /run/flotilla-files"), /^(?!strict|dynamic).*\.view$/m);
  await expect("start", "broker");
  assert.is(await seenBy(await home("broker.service"), "broker"), reloaded);
});

step("nothing is left of destroyed units, and a machine can be given the files", async () => {
  const machine = await home("broker.service");
  assert.is(await listEtc(), etc);

  await sh(machine, "bash /run/flotilla-files/broker.service/flotilla-paths.sh install broker.service");
  await expect("destroy", "broker", "strict", "dynamic");
  assert.is(await scene.onAll("ls -A /run/flotilla-files"), "");

  const kept = "cd /etc/broker; stat -c '%U %a' passwd; cat main.conf conf.d/c.conf";
  const saved = "cat /var/backups/flotilla/broker.service/etc/broker/conf.d/packaged.conf";
  assert.is(await sh(machine, `${kept}; ${saved}`), "broker 600\nmain2\nc1\npackaged\n");
});

step("a dynamic user's service keeps its environment and its secret when it is handed back", async () => {
  const unit = `[Service]
DynamicUser=yes
RuntimeDirectory=%N
EnvironmentFile=/etc/default/%N
Environment="READ=cat /etc/%N/passwd"
ExecStart=/bin/sh /usr/local/bin/program`;
  await scene.onAll(`echo '${unit}' >/usr/lib/systemd/system/kept.service; systemctl daemon-reload`);
  write({
    "kept/kept.service.d/cluster.conf":
      "[X-Flotilla]\nSecret=defaults:/etc/default/kept passwd:/etc/kept/passwd\n",
    "kept/defaults": "MODE=kept\n",
    "kept/passwd": "secret4\n",
  });
  await expect("apply", "--yes", `${directory}/kept`);

  const machine = await home("kept.service");
  await expect("destroy", "--keep-running", "kept");
  assert.is(await seenBy(machine, "kept"), "kept secret4");

  await machine.reboot();
  assert.is(await seenBy(machine, "kept"), "kept secret4");
});

test.run();
