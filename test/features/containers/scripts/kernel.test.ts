import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitRecord } from "../../../../src/core/cluster/state.ts";
import { composeScript } from "../../../../src/features/containers/scripts/compose.ts";
import { withKernelSupport } from "../../../../src/features/containers/scripts/kernel.ts";

const data = "/var/lib/flotilla-compose/shop/volumes";
const step = "ExecStartPre=/bin/sh %t/flotilla-files/%n/shop.prepare.sh";

/** The installed lines in place of the container's ExecStart=. */
function installed(words: string, podmanArgs: readonly string[] = [], script = composeScript()): string {
  const source = podmanArgs.map((one) => `PodmanArgs=${one}\n`).join("");
  const head = `[X-Container]\n${source}[Service]\n${step} other_volumes --image=web -\n`;
  const record: Pick<UnitRecord, "text" | "files"> = {
    text: `${head}ExecStart=podman run ${words}`,
    files: [{ kind: "file", name: "shop.prepare.sh", text: script, mode: 0o600, isSecret: false }],
  };
  return withKernelSupport(record as UnitRecord).text.slice(head.length);
}

test("only mounts of Flotilla's own paths get a shared SELinux label", () => {
  for (const [given, expected = given] of [
    [`-v ${data}/db:/db`, `-v ${data}/db:/db:z`],
    ["-v %t/flotilla-compose/%N/key:/key:ro,exec", "-v %t/flotilla-compose/%N/key:/key:ro,exec,z"],
    [`"--volume=${data}/a b:/a b"`, `"--volume=${data}/a b:/a b:z"`],
    [`-v ${data}/db:/db:ro,Z -v ${data}/log:/log:z`],
    ["-v /home:/home -v nfs:/nfs"],
    [`web ${data}/db:/db "a  \\" -v ${data}/db:/db b"`],
  ])
    assert.is(installed(given!), `ExecStart=podman run ${expected}`);
});

test("the machine decides on memory limits, and the container keeps its arguments", () => {
  const lines = installed("--memory=1g --cpus=1 --memory-swap=2g web --memory=1g", [
    "--memory=1g",
    "--cpus=1",
    "--memory-swap=2g",
  ]);
  assert.equal(lines.split("\n"), [
    `${step} memory_options --memory=1g --memory-swap=2g`,
    "EnvironmentFile=-%t/flotilla-compose/%N/@memory",
    "ExecStart=podman run $MEMORY_OPTIONS --cpus=1 web --memory=1g",
  ]);
});

test("a unit with an earlier script stays as it is", () => {
  const words = `-v ${data}/db:/db --memory=1g web`;
  assert.is(installed(words, ["--memory=1g"], '"$@"\n'), `ExecStart=podman run ${words}`);
});

test.run();
