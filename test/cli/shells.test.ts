import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { FakeCluster } from "./fake-cluster.ts";
import { buildClient, runClient } from "./flotillactl.ts";

// What `flotillactl completion` prints, in the shells that it is for: what a person sees who presses Tab.

const LIMIT_MS = 120_000;
const client = await buildClient();
const cluster = await FakeCluster.start();

for (const name of ["web@1.service", "web@2.service", "db.service"]) {
  cluster.add(name, "[Service]\nExecStart=/bin/sleep infinity\n");
}

cluster.machines = cluster.machines.map((machine, at) => (at === 0 ? { ...machine, name: "box" } : machine));
const directory = mkdtempSync(join(tmpdir(), "flotilla-shells-"));

writeFileSync(
  join(directory, "flotillactl"),
  `#!/bin/sh\nexec '${process.execPath}' '${client.file}' "$@"\n`,
  { mode: 0o755 },
);

writeFileSync(join(directory, "local.service"), "[Service]\nExecStart=/bin/true\n");

/** Runs a shell's script in an empty home, from when it has said `prompt`. Not synchronously: the cluster lives in this process. */
function run(shell: string, args: readonly string[], input: string, prompt = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(shell, args, {
      cwd: directory,
      env: {
        PATH: `${directory}:${process.env["PATH"]}`,
        HOME: directory,
        LANG: "C.UTF-8",
        TERM: "dumb",
        FLOTILLACTL_ENDPOINT: cluster.endpoint,
      },
      stdio: ["pipe", "pipe", "pipe"],
      timeout: LIMIT_MS,
    });

    let output = "";
    const type = () => output.includes(prompt) && !child.stdin.writableEnded && child.stdin.end(input);
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk) => {
        output += chunk;
        type();
      });
    }

    child.on("error", reject).on("close", () => resolve(output));
    type();
  });
}

/** What a line may become, in each shell, one candidate a line. */
const shells: Readonly<Record<string, (line: string, script: string) => Promise<string>>> = {
  // readline decides what of a word is completed, and has to be on a terminal for that.
  bash: async (line, script) => {
    writeFileSync(
      join(directory, "completion.bash"),
      `${script}\nPS1='ready> '\nbind 'set show-all-if-ambiguous on'\n`,
    );

    const command = "bash --noprofile --rcfile completion.bash -i";
    return run("script", ["-qfec", command, "/dev/null"], `${line}\t\x15exit\r`, "ready> ");
  },
  // Only its line editor completes: a pseudo-terminal of its own shows what it would.
  zsh: (line, script) => {
    // Tab reports when it has finished, so that the test need not guess how long that takes.
    const tab = "tab() { zle complete-word; zle -R; zle list-choices; zle -R; print completed }; zle -N tab";
    writeFileSync(join(directory, "completion.zsh"), `${script}\n${tab}\n`);

    return run(
      "zsh",
      ["-f"],
      [
        "zmodload zsh/zpty",
        "zpty z zsh -f -i",
        "zpty -w z \"PROMPT=; unsetopt zle_bracketed_paste; autoload -U compinit; compinit -u -D; source ./completion.zsh; zstyle ':completion:*' list-prompt ''; LISTMAX=9999; bindkey '^I' tab; setopt listrowsfirst; COLUMNS=40; echo rea''dy\"",
        "zpty -r -m z out '*ready*'",
        `zpty -w -n z ${JSON.stringify(line)}$'\\t'`,
        "zpty -r -m z out '*completed*'; print -r -- $out; zpty -d z",
      ].join("\n"),
    );
  },
  fish: (line, script) => {
    writeFileSync(join(directory, "completion.fish"), script);
    const command = `source ./completion.fish; complete -C ${JSON.stringify(line)}`;
    return run("fish", ["--no-config", "-c", command], "");
  },
};

for (const [shell, complete] of Object.entries(shells)) {
  const test = suite(shell);
  if (spawnSync(shell, ["-c", "exit"]).error !== undefined) {
    console.log(`SKIP ${shell}: ${shell} is not installed (apt-get install ${shell})`);
    test.skip(`the completion in ${shell}`, () => {});
    test.run();
    continue;
  }

  const completes = async (line: string): Promise<string> => {
    const { stdout } = await runClient(client.file, ["completion", shell], { endpoint: cluster.endpoint });
    return complete(line, stdout);
  };

  test("a command, an option, and the names of units, those with @ too", async () => {
    assert.match(await completes("flotillactl list-u"), /list-units/);
    assert.match(await completes("flotillactl start --repl"), /--replace/);

    const names = await completes("flotillactl stop web@");
    for (const name of ["1.service", "2.service"]) assert.ok(names.includes(name), names);
    assert.not.match(names, /db\.service/);
    assert.match(await completes("flotillactl stop web@1"), /web@1\.service/);

    for (const verb of ["ssh", "move db.service", "machine drain"]) {
      assert.match(await completes(`flotillactl ${verb} bo`), /box/, verb);
    }
  });

  test.run();
}

const last = suite("end");

last("nothing is left", async () => {
  await cluster.stop();
  await client.remove();
  rmSync(directory, { recursive: true });
});

last.run();
