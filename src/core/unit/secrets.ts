// Users write passwords into some settings of a unit file. This file says which, and masks their values wherever a unit
// is shown to somebody who has not asked for its text.

import { maskUrlCredentials } from "../../util/error.ts";

/** Whether the values of this setting are often secrets. */
export const isSecretSetting = (key: string): boolean =>
  /^(Environment|SetCredential|SetCredentialEncrypted)$/i.test(key);

/** The key of a line. A setting that is commented out, or precedes the first section, still holds its secret. */
export const keyIn = (line: string): string => /^[\s#;]*(\w+)\s*=/.exec(line)?.[1] ?? "";

/** Within a quoted command for a shell, the quotes of a word are escaped. */
const word = /(?:\\"[^"\n]*\\"|"(?:[^"\\\n]|\\[\s\S])*"?|'(?:[^'\\\n]|\\[\s\S])*'?|\\.|[^\s"'\\])+/g;

/** The flag may be inside the quotes of its value, or on the line before. */
const environmentFlag = new RegExp(
  String.raw`(?<![\w-])((?:--env|-e)(?:[ \t]|\\\r?\n)+|--env=|-e=|(?=["']--env=))(${word.source})`,
  "g",
);

/** Keeps the `name` with which a value begins, and the number of its lines. */
const mask = (value: string, name: RegExp): string =>
  `${name.exec(value)?.[1] ?? ""}***${" \\\n".repeat(value.split("\n").length - 1)}`;

/** Unlike systemd, a container accepts dots and hyphens in the name of a variable. */
const variable = /^\\?["']?((?:--env=)?[\w.%-]+=)/;

const maskVariable = (assignment: string): string => mask(assignment, variable);

/** Podman's generator repeats the environment of a container in its command line. */
export const maskEnvironmentFlags = (text: string): string =>
  text.replace(environmentFlag, (all, flag: string, value: string) =>
    variable.test(value) ? flag + maskVariable(value) : all,
  );

function maskSetting(setting: string): string {
  const start = setting.indexOf("=") + 1;
  const value = setting.slice(start);
  if (value.trim() === "") return setting;

  const isEnvironment = keyIn(setting).toLowerCase() === "environment";
  const masked = isEnvironment ? value.replace(word, maskVariable) : mask(value, /^\s*([\w.-]+:)/);
  return setting.slice(0, start) + masked;
}

/** Masks the secrets in any text, which need not be a valid unit file. Every line keeps its number. */
export function maskSecrets(text: string): string {
  const lines = maskEnvironmentFlags(text).split("\n");
  const masked: string[] = [];

  for (let start = 0, end = 1; start < lines.length; start = end++) {
    const first = lines[start] ?? "";
    if (!isSecretSetting(keyIn(first))) {
      masked.push(maskUrlCredentials(first));
      continue;
    }

    // Comments between continued lines do not end a setting.
    const continues = (line = ""): boolean =>
      /\\\s*$/.test(line) || (end > start + 1 && /^\s*[#;]/.test(line));
    while (continues(lines[end - 1])) end++;

    masked.push(maskSetting(lines.slice(start, end).join("\n")));
  }

  return masked.join("\n");
}
