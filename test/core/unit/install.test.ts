import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../src/core/unit/unit.ts";

test("[Install] has no effect; what somebody might count on is said", () => {
  const install = "[Install]\nWantedBy=multi-user.target\nAlias=web.service\n";
  const { warnings } = parseUnit("x.service", `[Service]\nExecStart=/bin/x\n${install}`);
  assert.equal(warnings, [
    {
      at: "x.service:5",
      code: "install-ignored",
      message:
        "Alias=web.service has no effect, since units are never enabled: the cluster identifies a unit only by its file name",
    },
  ]);
});

test("what fleet started with a service may be on another machine, unless it goes with it", () => {
  const warningsOf = (more: string) =>
    parseUnit("side.service", `${more}[Install]\nWantedBy=hello.service multi-user.target\n`).warnings;

  assert.equal(
    warningsOf("").map(({ message }) => message),
    [
      "WantedBy=hello.service does not start this unit together with hello.service: add MachineOf=hello.service to [X-Fleet], or start both",
    ],
  );
  assert.equal(warningsOf("[X-Fleet]\nMachineOf=hello.service\n"), []);
  assert.equal(warningsOf("[Unit]\nBindsTo=hello.service\n"), []);
});

test.run();
