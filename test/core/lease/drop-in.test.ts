import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropIn, dropInPath, withConditionalRemoval } from "../../../src/core/lease/drop-in.ts";
import { wholeText } from "../../../src/core/unit/attachment.ts";

const marker =
  "# Written by Flotilla, which starts and stops this unit. Change the unit with `flotillactl submit --replace`.\n";

const bound = (name: string) => `${marker}[Unit]
Requisite=flotilla-lease.target
PartOf=flotilla-lease.target
After=flotilla-lease.target
AssertFileNotEmpty=/run/flotilla/valid
AssertPathExists=/run/flotilla/placed/${name}
`;

const exclusive = (name: string, text = "") => dropIn({ name, text, isExclusive: true });

test("it sorts last, in the directory of the very unit", () => {
  assert.is(dropInPath("app@1.service"), "/run/systemd/system/app@1.service.d/zz-flotilla.conf");
});

test("a unit that is not exclusive is only marked as ours", () => {
  assert.is(dropIn({ name: "a.service", text: "", isExclusive: false }), marker);
});

test("exclusive units are bound to the lease and live in its slice, by the section of their type", () => {
  for (const [type, section] of [
    ["service", "Service"],
    ["mount", "Mount"],
    ["socket", "Socket"],
    ["swap", "Swap"],
  ]) {
    assert.is(exclusive(`a.${type}`), `${bound(`a.${type}`)}[${section}]\nSlice=flotilla.slice\n`);
  }
});

test("types without processes have no slice", () => {
  for (const type of ["timer", "path", "automount", "target"]) {
    assert.is(exclusive(`a.${type}`), bound(`a.${type}`));
  }
});

test("the gate is the unit's own, with systemd's escapes as they are", () => {
  assert.match(exclusive("mnt-a\\x20b.mount"), "AssertPathExists=/run/flotilla/placed/mnt-a\\x20b.mount\n");
  assert.match(exclusive("app@1.service"), "AssertPathExists=/run/flotilla/placed/app@1.service\n");
});

test("a stop must leave no process behind, or it proves nothing", () => {
  for (const line of ["KillMode=none", "KillMode = process", "SendSIGKILL=no", "  sendsigkill=0"]) {
    assert.match(exclusive("a.service", `[Service]\n${line}\n`), "KillMode=control-group\nSendSIGKILL=yes\n");
  }

  const continued = ["KillMode=\\\nprocess", "KillMode= \\\n# why\n none", "SendSIGKILL=no \\\n"];
  for (const line of continued) {
    assert.match(exclusive("a.service", `[Service]\n${line}\n`), "KillMode=control-group\n");
  }

  assert.not.match(exclusive("a.service", "[Service]\nKillMode=mixed\n#KillMode=none\n"), "KillMode");
});

test("a line that is continued at the end of the unit file does not go on in a drop-in", () => {
  const name = "10-x.conf";
  const more = { kind: "drop-in", name, text: "[Service]\nNice=1\n", mode: 0o644, isSecret: false } as const;
  const text = wholeText("[Service]\nKillMode=process \\", [more]);
  assert.match(exclusive("a.service", text), "KillMode=control-group\n");
});

test("an exclusive mount is not unmounted lazily", () => {
  const lazy = "[Mount]\nWhat=/dev/sdb\nLazyUnmount=yes\n";
  assert.match(exclusive("mnt-a.mount", lazy), "[Mount]\nSlice=flotilla.slice\nLazyUnmount=no\n");
  assert.match(exclusive("mnt-a.mount", "[Mount]\nLazyUnmount\\\n=yes\n"), "LazyUnmount=no\n");
  assert.not.match(exclusive("mnt-a.mount", "[Mount]\nWhat=/dev/sdb\n"), "Lazy");
});

test("what a machine has said stays one word of Environment=", () => {
  const environment = ['A=m1" "B=%n\\\nExecStartPre=/bin/false'];
  const text = dropIn({ name: "a.service", text: "", isExclusive: true, environment });
  assert.match(text, String.raw`Environment="A=m1\" \"B=%%n\\\x0aExecStartPre=/bin/false"`);
});

test("an exclusive Quadlet service removes a fenced container before it starts", () => {
  const removal = "-/usr/bin/podman rm -v -f -i --cidfile=%t/%N.cid";
  const text = `[Service]\nExecStopPost=${removal}\n`;
  const unit = { name: "web.service", text, isExclusive: true };

  for (const installed of [text, withConditionalRemoval(text)]) {
    assert.match(
      dropIn({ ...unit, text: `[X-Container]\n${installed}` }),
      `ExecStartPre=-/bin/sh -c '[ ! -e "$$0" ] || exec "$$@"' %t/%N.cid ${removal.slice(1)}\n`,
    );
  }

  assert.not.match(dropIn(unit), "ExecStartPre");
});

test("the cluster's ExecStartPost= does not make systemd wait for a PID file that it would ignore", () => {
  const dropInFor = (lines: string, steps = ["ExecStartPost=/bin/true"]): string =>
    dropIn({ name: "a.service", text: `[Service]\n${lines}\n`, isExclusive: true, steps });

  assert.match(
    dropInFor("Type=notify\nPIDFile=a.pid"),
    'PIDFile=\nEnvironment="PIDFILE=%t/a.pid"\nExecStopPost=-+/bin/rm -f "%t/a.pid"\n',
  );
  assert.not.match(dropInFor("PIDFile=/run/a.pid", []), "PIDFile");
  for (const more of ["PIDFile=", "Type=forking", "ExecStartPost=/bin/true"]) {
    assert.not.match(dropInFor(`PIDFile=/run/a.pid\n${more}`), "PIDFile");
  }
});

test.run();
