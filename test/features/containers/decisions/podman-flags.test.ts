import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  withPodmanFlags,
  withQuadletKeys,
} from "../../../../src/features/containers/decisions/podman-flags.ts";

const owner = { name: "db.container", text: "[Container]\nContainerName=my-%N\n" };

const adapt = (text: string, version?: string) =>
  withPodmanFlags([{ name: "web.container", text }, owner], version);

const flagsOf = (text: string, version?: string): string[] =>
  adapt(text, version).files[0]?.text.match(/(?<=^PodmanArgs=).+/gm) ?? [];

const text = `[Container]
Entrypoint=["a b"]
StopTimeout=7
Ulimit=nofile=1:1
GroupAdd=44
NetworkAlias=web
StopSignal=INT
AddHost=a:127.0.0.9
Network=db.container
`;

test("only the keys that a generator lacks become flags", () => {
  const all = [
    '"--entrypoint=[\\"a b\\"]"',
    "--stop-timeout=7",
    "--ulimit=nofile=1:1",
    "--group-add=44",
    "--network-alias=web",
    "--stop-signal=INT",
    "--add-host=a:127.0.0.9",
    "--network=container:my-db",
  ];
  assert.equal(flagsOf(text, "4.9"), all);
  assert.equal(flagsOf(text, "5.2"), all.slice(-2));
  for (const version of ["5.3", "5.10", undefined]) assert.is(adapt(text, version).files[0]?.text, text);
});

test("the service shows the original keys, and depends on the owner of its network", () => {
  const adapted = adapt(text, "4.9");
  assert.is(
    withQuadletKeys(adapted.files[0]?.text ?? "", adapted),
    `${text}\n[Unit]\nRequires=db.service\nAfter=db.service\n`,
  );
});

test("other sections, continued lines and reset lists are left to the generator", () => {
  for (const lines of [
    "[X-Own]\nGroupAdd=1",
    "Environment=A=1 \\\n  Memory=2",
    "Entrypoint=a \\\n b",
    "GroupAdd=1\nGroupAdd=",
    "GroupAdd=1\nPodmanArgs=",
  ]) {
    assert.equal(flagsOf(`[Container]\n${lines}\n`, "4.9"), [], lines);
  }
});

test.run();
