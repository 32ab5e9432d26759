import { spawnSync } from "node:child_process";
import { parseUnitFile } from "../../../../src/core/unit/file.ts";
import { splitWords } from "../../../../src/core/unit/values.ts";

// Runs the commands of a rendered unit on this host, as systemd would.

const valuesOf = (text, key) =>
  parseUnitFile(text, "unit")
    .entries.filter((entry) => entry.key === key)
    .map(({ value }) => value.replaceAll("%%", "%"));

export const environmentOf = (text) =>
  Object.fromEntries(
    valuesOf(text, "Environment")
      .flatMap((value) => splitWords(value, "drop"))
      .map((word) => word.split(/=(.*)/)),
  );

export const commandsOf = (text, key) =>
  valuesOf(text, key).map((value) => splitWords(value.replace(/^[-+]+/, "").replaceAll("$$", "$"), "drop"));

/** Runs one command with the unit's standard input. `env` overrides the unit's Environment=. */
export function runCommand(text, [program, ...args], env) {
  const input = valuesOf(text, "StandardInputText").join("\n").replaceAll("\\\\", "\\");
  const options = {
    input,
    env: { ...environmentOf(text), ...env },
    encoding: "utf8",
    timeout: 120_000,
    cwd: "/",
  };

  const { status, stdout, stderr } = spawnSync(program, args, options);
  return { status, said: stdout + stderr };
}

/** Runs the commands of these options until one fails. */
export function runUnit(text, env, keys = ["ExecStartPre", "ExecStart", "ExecStartPost", "ExecStopPost"]) {
  let said = "";
  for (const command of keys.flatMap((key) => commandsOf(text, key))) {
    const result = runCommand(text, command, env);
    said += result.said;
    if (result.status !== 0) return { status: result.status, said };
  }

  return { status: 0, said };
}
