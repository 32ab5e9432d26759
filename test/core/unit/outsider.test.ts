import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { outsideNote } from "../../../src/core/lease/outsiders.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";

const outsiders = (...lines: string[]) =>
  parseUnit("web@1.service", `[Service]\n${lines.join("\n")}\n`).outsiders;

const commands = (...lines: string[]) => outsiders(...lines).map(({ command }) => command);

test("commands that have a daemon start something, wherever they stand in the line", () => {
  assert.equal(commands("ExecStart=/usr/bin/docker run --rm nginx"), ["docker run"]);
  assert.equal(commands("ExecStart=-/usr/bin/docker -H unix:///run/d.sock start -a web"), ["docker start"]);
  assert.equal(commands("ExecStart=/usr/bin/podman --log-level debug run nginx"), ["podman run"]);
  assert.equal(commands("ExecStartPre=/usr/bin/systemd-run --scope /bin/x"), ["systemd-run"]);
  assert.equal(commands("ExecStart=/bin/sh -c 'cd /x && exec docker run nginx'"), ["docker run"]);
  assert.equal(commands('ExecStart=/bin/bash -c "FOO=1 nice -n 5 podman start web; sleep 9"'), [
    "podman start",
  ]);
  assert.equal(commands("ExecStart=/usr/bin/env A=b /usr/bin/lxc-start -n c"), ["lxc-start"]);
  assert.equal(commands("ExecStart=/bin/sh -c 'echo /bin/x | at now'"), ["at"]);
  assert.equal(commands("ExecStart=/usr/bin/machinectl start box"), ["machinectl start"]);
});

test("what stays in the unit's cgroup, or starts nothing, is none", () => {
  assert.equal(commands("ExecStart=/usr/bin/podman run --cgroups=split nginx"), []);
  assert.equal(commands("ExecStart=/usr/bin/podman run --cgroups disabled nginx"), []);
  assert.equal(commands("ExecStop=/usr/bin/docker stop web", "ExecStartPre=-/usr/bin/docker rm -f web"), []);
  assert.equal(commands("ExecStart=/bin/sh -c 'nohup setsid /bin/x &'"), []);
  assert.equal(commands("ExecStart=/bin/x --look at --engine docker run"), []);
  assert.equal(commands("ExecStart=/usr/bin/machinectl list"), []);
});

test("a command in the unit's own container stays in the unit's cgroup", () => {
  const run = "ExecStart=/usr/bin/podman run --name web --cgroups=split nginx";
  assert.equal(commands(run, "ExecStop=-podman exec --user=root --privileged web sh -c 'at now'"), []);

  for (const other of ["podman exec db web", "podman exec --user web db x", "docker exec web x"]) {
    assert.is(commands(run, `ExecStop=${other}`).length, 1, other);
  }

  assert.is(commands("ExecStart=podman run --name web nginx", "ExecStop=podman exec web x").length, 2);
  assert.equal(commands(run, "ExecStop=podman exec web x ; systemd-run y"), ["systemd-run"]);
});

test("each command of a line counts, with its own prefixes and options", () => {
  const [{ remedy }] = outsiders("ExecStartPre=true ; -podman run x $$");
  assert.is(remedy, "ExecStartPre=true ; -podman run --cgroups=split x $$");
  assert.equal(commands('ExecStart="-docker" run x'), ["docker run"]);
  assert.equal(commands("ExecStartPre=podman run x ; podman run --cgroups=split y"), ["podman run"]);
  assert.equal(commands("ExecStart=echo \\; docker run x ';' docker run y"), []);
});

test("the line that would mend it is shown, and what is in the slice is known", () => {
  const [docker] = outsiders("ExecStart=/usr/bin/docker run --name web-%i -v /srv/d:/d nginx");
  assert.is(docker?.line, 2);
  assert.is(
    docker?.remedy,
    "ExecStart=/usr/bin/docker run --cgroup-parent=flotilla.slice --name web-%i -v /srv/d:/d nginx",
  );
  assert.is(docker?.isInSlice, false);
  assert.equal(docker?.container, { runtime: "docker", name: "web-1" });
  assert.is(outsiders("ExecStart=podman run nginx")[0]?.remedy, "ExecStart=podman run --cgroups=split nginx");
  assert.is(outsiders("ExecStart=docker run --cgroup-parent flotilla.slice nginx")[0]?.isInSlice, true);
  assert.is(outsiders("ExecStart=systemd-run /bin/x")[0]?.remedy, undefined);
});

test("a container is asked for by name, if it has one and its runtime does not start it again by itself", () => {
  const containerOf = (line: string) => outsiders(`ExecStart=${line}`)[0]?.container;
  assert.is(containerOf("docker run nginx"), undefined);
  assert.is(containerOf("docker run --name web --restart=always nginx"), undefined);
  assert.is(containerOf("docker run --name 'a b' nginx"), undefined);
  assert.equal(containerOf("docker start -a web"), { runtime: "docker", name: "web" });
});

test("commands that open a login session, and PAMName=, are outsiders", () => {
  for (const [line, services] of Object.entries({
    "ExecStart=/bin/su app -c /bin/x": "su su-l",
    "ExecStart=/bin/sh -c 'cd /; exec sudo su - app -c x'": "su su-l",
    "ExecStartPre=-/sbin/runuser -l app -c x": "runuser-l",
    "ExecStart=runuser - app -c x": "runuser-l",
    "ExecStart=runuser app --login -c x": "runuser-l",
    "ExecStart=sudo -u app -i x": "sudo-i",
    "ExecStart=sudo -iu app x": "sudo-i",
    "PAMName=login": "login",
    "PAMName=login\nPAMName=": "",
    "ExecStart=runuser -u app -- ls -l": "",
    "ExecStart=runuser app -c x": "",
    "ExecStart=sudo -u app sed -i s/a/b/ f": "",
    "ExecStart=/bin/x --as su": "",
    "ExecStart=podman run --cgroups=split image sh -c 'exec su app'": "",
  })) {
    const found = outsiders(line).flatMap(({ pamServices }) => pamServices ?? []);
    assert.is(found.join(" "), services, line);
  }
});

test("a login session needs no reboot, unless it starts a container", () => {
  const noteOf = (line: string) => outsideNote(outsiders(line));
  assert.is(noteOf("ExecStart=su app -c x"), "in pam=su pam=su-l pam=runuser-l pam=sudo-i");
  assert.is(noteOf("PAMName=a b"), "in pam=a_b pam=su pam=su-l pam=runuser-l pam=sudo-i");
  assert.is(
    noteOf("ExecStart=sudo -i docker run --name web nginx"),
    "out docker:web pam=sudo-i pam=su pam=su-l pam=runuser-l",
  );
});

test.run();
