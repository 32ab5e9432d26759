import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseFileWarnings } from "../../../../src/core/machine/systemd/verify.ts";

test("complaints name a file of ours and a line; what is said of other units is the machine's affair", () => {
  const output = `/tmp/flotilla-verify.a1
/tmp/flotilla-verify.a1/b.service:6: Unknown key 'Restrat' in section [Service], ignoring.
/tmp/flotilla-verify.a1/b.service:6: Unknown key 'Restrat' in section [Service], ignoring.
/tmp/flotilla-verify.a1/b.service.d/x.conf:2: Unknown section 'Sevice'. Ignoring.
/usr/lib/systemd/system/other.service:3: Unknown key 'New' in section [Service], ignoring.
b.service: Command /nope/x is not executable: No such file or directory
`;
  assert.equal(parseFileWarnings(output), [
    { name: "b.service", line: 6, message: "Unknown key 'Restrat' in section [Service], ignoring." },
    { name: "b.service.d/x.conf", line: 2, message: "Unknown section 'Sevice'. Ignoring." },
  ]);
  assert.equal(parseFileWarnings(""), []);
});

test("a unit that systemd does not load is fatal, with its reason; a missing program is not", () => {
  const output = `/tmp/v
a.service: Service has no ExecStart=, ExecStop=, or SuccessAction=. Refusing.
Unit a.service has a bad unit file setting.
e.service: Command /nope is not executable: No such file or directory
`;

  const message = "Service has no ExecStart=, ExecStop=, or SuccessAction=. Refusing.";
  assert.equal(parseFileWarnings(output), [{ name: "a.service", line: 1, message, isFatal: true }]);
});

test.run();
