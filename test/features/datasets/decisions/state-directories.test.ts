import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { warningsFor } from "../../../../src/core/leader/requests/submit.ts";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import {
  describeDirectory,
  directoriesLostInFailover,
  isProtected,
} from "../../../../src/features/datasets/decisions/data-loss.ts";
import { describeLocalState } from "../../../../src/features/datasets/decisions/state-remedies.ts";
import { testCluster } from "../../../core/cluster/state.ts";

function viewOf(lines, others = {}, name = "x.service", dropIn = undefined) {
  const cluster = testCluster("m1");
  cluster.submit(others);

  const view = createView(cluster.state, parseUnit);
  const dropIns = dropIn ? [{ kind: "drop-in", name: "a.conf", text: dropIn }] : [];
  view.catalog.set(parseUnit(name, `[Service]\n${lines}\n`, name, dropIns));
  return view;
}

const lost = (lines, others = {}, name = "x.service", dropIn = undefined) =>
  directoriesLostInFailover(viewOf(lines, others, name, dropIn).catalog, name).map(describeDirectory);

const run = (options) => `ExecStart=/usr/bin/podman run --rm --name x ${options} localhost/image`;
const volume = (name) => `volume ${name} (/var/lib/containers/storage/volumes/${name}/_data)`;

/** A service that requires a restore unit with this environment. */
const restored = (lines, environment) => [
  `${lines}\n[Unit]\nRequires=r.service`,
  { "r.service": `[Service]\nEnvironment=${environment}\n[X-Flotilla]\nRestore=x.service\n` },
];

const mountAt = (where) => ({
  [`${where.slice(1).replaceAll("/", "-")}.mount`]: `[Mount]\nWhat=/dev/sdb\nWhere=${where}\n`,
});

const cases = {
  "StateDirectory=a b\nStateDirectory=c": ["/var/lib/a", "/var/lib/b", "/var/lib/c"],
  "StateDirectory=a\nStateDirectory=\nStateDirectory=b": ["/var/lib/b"],
  "StateDirectory=\"a b\" 'c'": ["/var/lib/a b", "/var/lib/c"],
  "StateDirectory=a:link b::ro c/d/": ["/var/lib/a", "/var/lib/c/d"],
  "StateDirectory=a/b a a": ["/var/lib/a"],
  "StateDirectory=%N %p-%H": ["/var/lib/x", "/var/lib/x-%H"],
  "DynamicUser=yes\nStateDirectory=a\nExecStart=/bin/x --dir /var/lib/private/a/db": ["/var/lib/a"],
  "ExecStart=/bin/x --dir %S/a --datadir=/srv/b": ["/var/lib/a", "/srv/b"],
  "ExecStart=/bin/sh -c 'cd /; exec x --data-dir /srv/a'": ["/srv/a"],
  "Environment=D=/srv/a\nExecStart=/bin/x --dir $D --data $UNKNOWN": ["/srv/a"],
  "WorkingDirectory=/srv\nExecStart=/bin/x --dir ./a": ["/srv/a"],
  "ExecStart=/usr/lib/postgresql/17/bin/postgres -D /srv/a": ["/srv/a"],
  "ExecStart=/usr/sbin/sshd -D /srv/a": [],
  "BindPaths=/srv/a:/a -/srv/b /run/c\nBindReadOnlyPaths=/srv/d": ["/srv/a", "/srv/b"],
  "BindPaths=/srv/a:/var/lib/a\nStateDirectory=a": ["/srv/a"],

  [run("-v /a:/a --volume /b:/b:Z --volume=/c:/c:rw -v=/d:/d -v/e:/e -itv /f:/f")]: [..."abcdef"].map(
    (name) => `/${name}`,
  ),
  [run("-v data:/data:U")]: [volume("data")],
  [run("-v /data -v /more:z")]: ["/data of its container", "/more of its container"],
  [run("--mount type=bind,source=/a,target=/x --mount=type=bind,src=/b,dst=/y,ro=false")]: ["/a", "/b"],
  [run("--mount source=v,destination=/x --mount type=volume,dst=/y")]: [volume("v"), "/y of its container"],
  [run("--mount src=v,dst=/x,volume-opt=o=bind,volume-opt=device=/a")]: ["/a"],
  [run('-v "/srv/a\\x20b:/a" -v %S/%N:/b')]: ["/srv/a b", "/var/lib/x"],
  [run("-e A=b --init -d -p 80:80 --stop-timeout -1 -v /etc/letsencrypt:/a")]: ["/etc/letsencrypt"],
  [`Environment="OPTIONS=-v /a:/a" B=/b\n${run("$OPTIONS $MORE -v $B/c:/c -v $C:/d")}`]: ["/a", "/b/c", "$C"],
  [`${run("-v /srv/a:/data")} server --dir /data/db -v /not:/this`]: ["/srv/a"],
  [`${run("")} server --dir /data`]: ["/data of its container"],
  [`User=app\n${run("-v v:/a")}`]: ["volume v (~app/.local/share/containers/storage/volumes/v/_data)"],
  "ExecStart=docker -H unix:///run/d container run -v v:/a image": [
    "volume v (/var/lib/docker/volumes/v/_data)",
  ],
  "ExecStartPre=-/usr/bin/docker create -v /a:/a image\nExecStart=/usr/bin/docker start -a x": ["/a"],
  'ExecStart=/bin/sh -c "docker rm x; exec docker run -v /a:/a image"': ["/a"],
  "ExecStart=/bin/sh -ec 'docker run -u $$(id -u) -e \"A=a;b\" -v /a:/a image'": ["/a"],
  [`${run("-v /a:/data")} sh -c "exec server --dir /data"`]: ["/a"],
  [`${run("-v /a:/a")}\nExecStart=\n${run("-v /b:/b")}`]: ["/b"],

  [run("-v /a:/a:ro -v v:/b:Z,ro -v /c:/c:O --tmpfs /d --mount type=tmpfs,dst=/e")]: [],
  [run("--mount type=bind,src=/a,dst=/a,readonly --mount src=v,dst=/b,ro=true")]: [],
  [run("-v /var/run/docker.sock:/s -v /srv/a.sock:/t -v /etc/localtime:/l -v /dev:/dev -v %C/x:/c")]: [],
  [run("-v %t/flotilla-files/%n/a:/a -v $ARTIFACT:/b -v %d:/c")]: [],
  [run("--mount src=v,dst=/x,volume-opt=type=nfs,volume-opt=device=:/a")]: [],
  "ExecStart=/usr/bin/podman exec x run -v /a:/a": [],
  "ExecStart=/bin/x run -v /a:/a": [],
};

for (const [lines, expected] of Object.entries(cases)) {
  test(`state of ${JSON.stringify(lines)}`, () => assert.equal(lost(lines), expected));
}

test("instances and drop-ins", () => {
  assert.equal(lost("StateDirectory=x/%i", {}, "x@a.service"), ["/var/lib/x/a"]);
  assert.equal(lost("StateDirectory=a", {}, "x.service", "[Service]\nStateDirectory=b"), [
    "/var/lib/a",
    "/var/lib/b",
  ]);

  const conflicting = (glob) => lost(`StateDirectory=x\n[X-Fleet]\nConflicts=${glob}`, {}, "x@a.service");
  assert.equal(conflicting("x@*.service"), []);
  assert.equal(conflicting("db.service"), ["/var/lib/x"]);
});

test("a restore unit covers what it restores, and nothing above or beside that", () => {
  const state = "StateDirectory=a/b ab c";
  assert.equal(lost(...restored(state, "BACKUP_DIRECTORY=/var/lib/a")), ["/var/lib/ab", "/var/lib/c"]);
  assert.equal(lost(...restored("StateDirectory=a", "BACKUP_DIRECTORY=/var/lib/a/b")), ["/var/lib/a"]);

  const mounts = "BACKUP_DIRECTORY=/var/lib/ab BACKUP_MOUNTS=/var/lib/a:/var/lib/c";
  assert.equal(lost(...restored(state, mounts)), ["/var/lib/ab"]);
  assert.equal(lost(...restored(`${run("-v /a:/data")} --dir /data`, "BACKUP_DIRECTORY=/a")), []);
});

test("with DynamicUser=, a state directory has two paths", () => {
  const state = "DynamicUser=yes\nStateDirectory=a";
  for (const path of ["/var/lib/a", "/var/lib/private/a"]) {
    assert.equal(lost(...restored(state, `BACKUP_DIRECTORY=${path}`)), []);
  }

  const parent = "DynamicUser=yes\nStateDirectory=a/b\n[X-Flotilla]\nData=/var/lib/a\nDataStandby=yes";
  assert.equal(lost(...restored(parent, "BACKUP_DIRECTORY=/var/lib/private/a")), []);
  assert.equal(lost(...restored("StateDirectory=a", "BACKUP_DIRECTORY=/var/lib/private/a")), ["/var/lib/a"]);
});

test("a sidecar's directory comes along with the service that restores it", () => {
  const [lines, units] = restored("", "BACKUP_DIRECTORY=/var/lib/a");
  const others = { ...units, "x.service": `[Service]\n${lines}\n` };
  assert.equal(lost("StateDirectory=a b\n[X-Fleet]\nMachineOf=x.service", others, "y.service"), [
    "/var/lib/b",
  ]);
});

test("only a mount of the cluster that the service requires covers a directory", () => {
  const required = `${run("-v /mnt/a/b:/b")}\n[Unit]\nRequiresMountsFor=/mnt/a/b`;
  assert.equal(lost(required, mountAt("/mnt/a")), []);
  assert.equal(lost(required), ["/mnt/a/b"]);
  assert.equal(lost(run("-v /mnt/a/b:/b"), mountAt("/mnt/a")), ["/mnt/a/b"]);
});

test("the unit that creates a volume says where it is", () => {
  const created = (options) =>
    lost(`${run("-v systemd-v:/a")}\n[Unit]\nRequires=v-volume.service`, {
      "v-volume.service": `[Service]\nExecStart=/usr/bin/podman volume create --ignore ${options} systemd-v\n`,
    });

  assert.equal(created("--label a=b"), [volume("systemd-v")]);
  assert.equal(created("--opt device=/srv/a --opt type=none --opt o=bind,uid=1"), ["/srv/a"]);
  assert.equal(created("--opt device=nas:/a --opt type=nfs"), []);
  assert.equal(created("--opt device=tmpfs --opt type=tmpfs"), []);
});

test("a replica set covers only its Data=", () => {
  const lines =
    "StateDirectory=a b\n[X-Flotilla]\nPrimaryHook=/bin/h\nData=/var/lib/a\n[X-Fleet]\nConflicts=x@*";
  assert.equal(lost(lines, {}, "x@1.service"), ["/var/lib/b"]);
});

test("instances stay with their state, unless roles show that they copy it from each other", () => {
  const instance = "StateDirectory=x\n[X-Fleet]\nConflicts=x@*.service\n[X-Flotilla]";
  const protects = (lines) => isProtected(viewOf(lines, {}, "x@1.service"), "x@1.service");
  assert.ok(protects(instance));
  assert.not(protects(`${instance}\nRole=master redis:6379`));
});

test("only what staying cannot save gets a warning", () => {
  const warnings = (lines) => warningsFor(viewOf(lines), "x.service").map(({ message }) => message);
  assert.equal(warnings(`StateDirectory=a\n${run("-v v:/data")}`), []);
  assert.match(warnings(run("-v /data"))[0], "/data of its container is lost at every start");
});

test("every directory gets a remedy that is valid in its unit", () => {
  const remedy = (lines, others = {}, name = "x.service") =>
    describeLocalState(viewOf(lines, others, name).catalog, name)?.remedy;

  assert.match(
    remedy(`StateDirectory=a\n${run("-v v:/data")}`),
    /add Data=\/var\/lib\/a .*Volume=\/var\/lib\/x-data:\/data.*mkdir -p \/var\/lib\/x-data.*Data=\/var\/lib\/x-data/,
  );
  assert.not.match(remedy("StateDirectory=a", {}, "x@a.service"), "Data=/");
  assert.is(remedy("StateDirectory=a\n[X-Flotilla]\nMaxDataLoss=infinity"), undefined);

  const declared = (lines) =>
    remedy(...restored(`${lines}\nDataStandby=yes`, "BACKUP_DIRECTORY=/var/lib/a/b"));
  const options = "[X-Flotilla]\nMaxDataLoss=infinity\nData=/var/lib/a/b";
  assert.match(declared(`StateDirectory=a\n${options}`), "replace Data=/var/lib/a/b with Data=/var/lib/a");
  assert.match(
    declared("StateDirectory=c\n[X-Flotilla]\nData=/var/lib/a/b"),
    /add Data=\/var\/lib\/c to.*CacheDirectory=/,
  );
  assert.match(
    declared("StateDirectory=c\n[X-Flotilla]\nData=/var/lib/c\nData=/var/lib/a/b"),
    "flotillactl backup upgrade",
  );
});

test.run();
