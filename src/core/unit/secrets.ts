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

const gap = String.raw`(?:[ \t]|\\\r?\n)+`;

/**
 * The flag may be inside the quotes of its value, or on the line before. An attached value, as in `-eNAME=VALUE`, looks like the
 * option `-expire=30`, which is therefore masked too.
 */
const environmentFlag = new RegExp(
  String.raw`(?<![\w-])((?:--env|-e)${gap}|--env=|-e=|-e(?=["']?\w{1,200}=)|(?=["'](?:--env=|-e\w{1,200}=)))(${word.source})`,
  "g",
);

/** Only the end of the name counts, because the value of `--password-file` is no secret. */
const secretName = String.raw`-(?!-?(?:no|ask|skip)-)(?:[\w.-]{0,60}(?:password|passwd|passphrase|token|[-_.]pass|\w[-_.]secret|(?:secret|api)[-_]?key)|pass|-requirepass|-masterauth)`;

const secretOption = new RegExp(
  String.raw`(?<![\w-])(${secretName}(?:=|["']?${gap}(?!["']?-))|(?=["']${secretName}=))(${word.source})`,
  "gi",
);

/** A header of curl or wget, as in a health check or a notification. */
const authorization = /(authorization:[ \t]{0,9}(?:bearer|basic|token)[ \t]{1,9})([^\s"'\\]+)/gi;

/** Gives the text that replaces a secret. `name` identifies it within the text, as the name of a variable does. */
export type Hide = (name: string, secret: string) => string;

const asterisks: Hide = () => "***";

/** Keeps the `name` with which a value begins, and the number of its lines. */
function mask(value: string, name: RegExp, hide: Hide): string {
  const kept = name.exec(value)?.[1] ?? "";
  return `${kept}${hide(kept, value)}${" \\\n".repeat(value.split("\n").length - 1)}`;
}

/** Unlike systemd, a container accepts dots and hyphens in the name of a variable. */
const variable = /^\\?["']?((?:--env=)?[\w.%-]+=)/;

/** Masks the variables and the passwords of a command line. Podman's generator repeats the environment of a container there. */
export const maskArguments = (text: string, hide: Hide = asterisks): string =>
  text
    .replace(authorization, (_, header: string, secret: string) => header + hide(header, secret))
    .replace(environmentFlag, (all, flag: string, value: string) =>
      variable.test(value) ? flag + mask(value, variable, hide) : all,
    )
    .replace(secretOption, (_, flag: string, value: string) =>
      flag === ""
        ? mask(value, variable, hide)
        : flag + mask(value, /^()/, (_name, secret) => hide(flag.trim(), secret)),
    );

function maskSetting(setting: string, hide: Hide): string {
  const start = setting.indexOf("=") + 1;
  const value = setting.slice(start);
  if (value.trim() === "") return setting;

  const isEnvironment = keyIn(setting).toLowerCase() === "environment";
  const masked = isEnvironment
    ? value.replace(word, (assignment) => mask(assignment, variable, hide))
    : mask(value, /^\s*([\w.-]+:)/, hide);
  return setting.slice(0, start) + masked;
}

/** Masks the secrets in any text, which need not be a valid unit file. Every line keeps its number. */
export function maskSecrets(text: string, hide: Hide = asterisks): string {
  const lines = maskArguments(text, hide).split("\n");
  const masked: string[] = [];

  for (let start = 0, end = 1; start < lines.length; start = end++) {
    const first = lines[start] ?? "";
    if (!isSecretSetting(keyIn(first))) {
      masked.push(maskUrlCredentials(first, (secret) => hide(`URL in ${keyIn(first)}`, secret)));
      continue;
    }

    // Comments between continued lines do not end a setting.
    const continues = (line = ""): boolean =>
      /\\\s*$/.test(line) || (end > start + 1 && /^\s*[#;]/.test(line));
    while (continues(lines[end - 1])) end++;

    masked.push(maskSetting(lines.slice(start, end).join("\n"), hide));
  }

  return masked.join("\n");
}
