import { test } from "uvu";
import * as assert from "uvu/assert";
import { upgradeComposeUnit } from "../../../../src/features/containers/scripts/compose-generations.ts";

const data = "/var/lib/flotilla-compose/shop/volumes";
const step = "ExecStartPre=/bin/sh %t/flotilla-files/%n/shop.prepare.sh";

/** The installed lines in place of the container's ExecStart=. */
function installed(
  words: string,
  podmanArgs: readonly string[] = [],
  mark = "X-ComposeProject=shop",
): string {
  const source = podmanArgs.map((one) => `PodmanArgs=${one}\n`).join("");
  const head = `[Unit]\n${mark}\n[X-Container]\n${source}[Service]\n${step} other_volumes --image=web -\n`;
  return upgradeComposeUnit(`${head}ExecStart=podman run ${words}`, true).slice(head.length);
}

test("only mounts of Flotilla's own paths get a shared SELinux label", () => {
  for (const [given, expected = given] of [
    [`-v ${data}/db:/db`, `-v ${data}/db:/db:z`],
    ["-v %t/flotilla-compose/%N/key:/key:ro,exec", "-v %t/flotilla-compose/%N/key:/key:ro,exec,z"],
    [`"--volume=${data}/a b:/a b"`, `"--volume=${data}/a b:/a b:z"`],
    [`-v ${data}/a\u3000b:/db web 1\u00a0kg`, `-v ${data}/a\u3000b:/db:z web 1\u00a0kg`],
    [`-v ${data}/db:/db:ro,Z -v ${data}/log:/log:z`],
    ["-v /home:/home -v nfs:/nfs"],
    [`web ${data}/db:/db "a  \\" -v ${data}/db:/db b"`],
  ]) {
    assert.is(installed(given!), `ExecStart=podman run ${expected}`);
  }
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

test("a unit of the current generation stays as it is", () => {
  const words = `-v ${data}/db:/db --memory=1g web`;
  assert.is(installed(words, ["--memory=1g"], "X-ComposeGeneration=3"), `ExecStart=podman run ${words}`);
});

test.run();
