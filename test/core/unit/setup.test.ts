import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";

const setup = (lines: string, name = "vip.service") => parseUnit(name, `[Service]\n${lines}\n`).setup;
const lasting = "Type=oneshot\nRemainAfterExit=yes\n";
const add = "ip addr add 192.0.2.7/24 dev eth0";
const remove = "ip addr del 192.0.2.7/24 dev eth0";

test("a service without processes is taken back by the commands of its stop", () => {
  assert.equal(setup(`${lasting}ExecStart=${add}\nExecStop=${remove}`), { line: 5, after: "one" });
  assert.equal(setup(`${lasting}ExecStart=${add}\nExecStart=true\nExecStop=${remove}`)?.after, "many");
  assert.equal(setup(`${lasting}ExecStart=${add}\nExecStopPost=-${remove}`)?.after, "post");
});

test("so is what stands around a main process", () => {
  assert.is(setup(`ExecStartPre=${add}\nExecStart=haproxy\nExecStopPost=${remove}`)?.after, "post");
  assert.is(
    setup(`ExecStart=haproxy\nExecStartPost=/bin/sh -c "${add}"\nExecStop=sh -c "${remove}"`)?.after,
    "many",
  );
});

test("commands that only end processes, or tidy up files, take nothing back", () => {
  assert.is(setup("ExecStart=postgres\nExecStop=/opt/pg/stop"), undefined);

  for (const stop of [
    "/bin/kill -QUIT $MAINPID",
    "-/usr/bin/docker stop web",
    "redis-cli shutdown",
    "/bin/sh -c 'rm -f /run/x; sleep 1'",
  ]) {
    assert.is(setup(`ExecStartPre=/bin/true\nExecStart=x\nExecStop=${stop}`), undefined, stop);
  }

  assert.is(setup(`${lasting}ExecStart=${add}\nExecStop=${remove}\nExecStop=`), undefined);
});

test("a driver's volume has a proof of its own, and a root directory hides the notes", () => {
  assert.is(setup(`${lasting}ExecStart=a\nExecStop=b`, "flotilla-attach@db.service"), undefined);
  assert.is(setup(`${lasting}RootDirectory=/srv/x\nExecStart=a\nExecStop=b`), undefined);
});

test("commands that share a line count like those on separate lines", () => {
  const after = (start, stop) =>
    setup(`Type=oneshot\nRemainAfterExit=yes\nExecStart=${start}\nExecStop=${stop}`)?.after;

  assert.is(after("ip a add x", "rm /x ; ip a del x"), "one");
  assert.is(after("ip a add x ; arping x", "kill $MAINPID ; ip a del x"), "many");
  assert.is(after("touch /x", "find /x -exec rm {} \\; -print ; -sync ;"), undefined);
});

test.run();
