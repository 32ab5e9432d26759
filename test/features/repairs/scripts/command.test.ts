import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { unitCommandLine } from "../../../../src/features/repairs/scripts/command.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";

test("systemd expands nothing in the words of a command", () => {
  const words = ["a b", "", "$X%n", '"\\\n', "é😀"];
  const line = unitCommandLine({ mode: "run", unit: "a.service", id: "1", hasTerminal: false, words });
  assert.equal(line.slice(-4, -2), ["5", '"a b" "" "$$X%%n" "\\x22\\x5c\\x0a" "é😀"']);
});

// ShellCheck accepts extended patterns that bash rejects without extglob.
test("bash can parse the scripts as they are sent", () => {
  const line = unitCommandLine({
    mode: "run",
    unit: "a.service",
    id: "1",
    hasTerminal: false,
    words: ["ls"],
  });

  const scripts = line.filter((word) => word.includes("\n"));
  assert.is(scripts.length, 3);

  for (const script of scripts) {
    const { status, stderr } = spawnSync("bash", ["-n", "-c", script], { encoding: "utf8" });
    assert.equal({ status, stderr }, { status: 0, stderr: "" });
  }
});

const directory = mkdtempSync(`${tmpdir()}/flotilla-command-`);
test.after(() => rmSync(directory, { recursive: true }));
const podman = `${directory}/podman`;

writeFileSync(
  podman,
  '#!/bin/sh\n[ "$1" != container ] || exec echo --uidmap=0:7:9 --gidmap=0:8:9\necho "$@"',
  {
    mode: 0o755,
  },
);

const starter = (mode: string, io: string, execStart: string, pid = "0", locks = "") => [
  ...["--norc", "-c", shellScript("features/repairs/scripts/command-start.sh"), "start"],
  ...[mode, "new", io, pid, locks, "2", "ls", "-l", podman, ...execStart.split(" ")],
];

/** What Podman is called with for the command `ls -l`. */
function podmanArguments(...args: Parameters<typeof starter>) {
  const { stdout, stderr, status } = spawnSync("bash", starter(...args), { encoding: "utf8" });
  return status === 0 ? stdout.trim() : stderr;
}

const service = [
  "--module=x run --name web --cidfile=/run/web.cid --replace --rm --cgroups=split --sdnotify=conmon -d --init",
  "--network a:alias=web,ip=10.89.0.9,interface_name=e0 --network=b:mac=2:0:0:0:0:1 --network container:db --network-alias w",
  "--ip 10.89.0.8 --hostname web --publish 80:80 -p81:81 -P -it --health-cmd true --log-driver journald --read-only=false",
  "-v /a:/b:ro -eA=b=c --env SECRET --entrypoint -x image serve --name other",
].join(" ");

test("run keeps the container's settings, but not its identity", () => {
  const kept = [
    "--module=x run --init=true --network=a:interface_name=e0 --network=b --network=container:db --read-only=false",
    "-v=/a:/b:ro -e=A=b=c --env=SECRET --entrypoint=-x",
    "--name=new --rm --cgroups=split --sdnotify=ignore --no-healthcheck --log-driver=none --interactive --detach-keys= image ls -l",
  ];
  assert.is(podmanArguments("run", "--pipe", service), kept.join(" "));
  assert.match(podmanArguments("run", "--pipe", "run --name a -v /a:/b:ro,Z image"), "label=disable");
});

test("the user's variables replace those of the service's command line", () => {
  const file = `${directory}/variables`;
  writeFileSync(file, "B=new\nA.b=new\n");

  const [before, after] = starter("run", "--pipe", "run --name a -e A.b=old --env=B --env AB=old image")
    .join("\0")
    .split(`\0${podman}\0`)
    .map((part) => part.split("\0"));

  const { stdout } = spawnSync("bash", [...before, "--env-file", file, podman, ...after], {
    encoding: "utf8",
  });
  assert.match(stdout, new RegExp(`^run --env=AB=old --name=new .* --env-file=${file} image`));
});

test("run changes no owner under a running container", () => {
  const own = "--userns=auto:size=9 -v=/a:/b:U -v=/U:/U:ro,U,z --mount=type=bind,U=true,dst=/d,chown,src=/c";
  const tmpfs = "--mount=type=tmpfs,dst=/t,U=true";
  const line = `run ${own} ${tmpfs} --name web image`;
  assert.match(podmanArguments("run", "--pipe", line), own);
  assert.match(
    podmanArguments("run", "--pipe", line, "42"),
    `run -v=/a:/b -v=/U:/U:ro,z --mount=type=bind,dst=/d,src=/c ${tmpfs} --uidmap=0:7:9 --gidmap=0:8:9 --name=new`,
  );
});

test("exec reads the IDs of a process whose status keeps changing", () => {
  const rename = "while :; do printf a >/proc/self/comm; printf abcdefghijklmn >/proc/self/comm; done";
  const [functions] = shellScript("features/repairs/scripts/command-start.sh").split("# In a subshell");
  const repeat = `(${rename}) & trap "kill $!" EXIT; for _ in {1..100}; do enter $! '' id; echo; done`;

  const { stdout } = spawnSync("bash", ["--norc", "-c", functions + repeat], { encoding: "utf8" });
  const lines = new Set(stdout.slice(0, -1).split("\n"));
  assert.is(lines.size, 1);
  assert.match(stdout, `--setuid=${process.getuid()}`);
});

test("a command waits for the end of a snapshot's pause", () => {
  const lock = `${directory}/pause`;
  const args = starter("exec", "--pipe", "run --name web image", "42", `${directory}/none ${lock}`);
  const pause = 'exec 6>>"$0"; flock 6; bash "$@" 6>&- & sleep 0.3; echo resumed; exec 6>&-; wait';
  assert.match(spawnSync("sh", ["-c", pause, lock, ...args], { encoding: "utf8" }).stdout, /^resumed\nexec /);
});

test("exec goes to the container's name", () => {
  assert.is(
    podmanArguments("exec", "--pty", service),
    "--module=x exec --interactive --detach-keys= --tty web ls -l",
  );
});

test("another ExecStart= is refused", () => {
  for (const line of ["start web", "run --name web", "run image"]) {
    assert.match(podmanArguments("run", "--pipe", line), "is not a podman run");
  }
});

test.run();
