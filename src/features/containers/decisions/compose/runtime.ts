// Converts the keys of a Compose service that concern its process: the command, the environment, the health check, and
// how it is restarted and stopped. Each `write` function adds the corresponding lines to the container's unit.
// container.ts calls them.

import { type Text, textNode } from "./document.ts";
import { noteAbsence, type Project, readSource } from "./load.ts";
import { environmentLine, literal, quote, splitCommand } from "./quoting.ts";
import { refuseResolver } from "./resolver.ts";
import type { UnitWriter } from "./unit.ts";
import { forms, type Value } from "./values.ts";
import { parseEnvironment, parseRawEnvironment } from "./variables.ts";

/** The words of a command in either form. A word that interpolation has produced differs from its `written` text. */
function wordsOf(value: Value): Text[] {
  const { node } = value;
  if (node?.kind !== "text") return value.items().flatMap((item) => item.scalar() ?? []);

  const written = new Set(splitCommand(node.written.replaceAll("$$", () => "$"))?.words);
  const { words = [], operator } =
    splitCommand(node.text) ?? value.refuse("has a quote that is not closed") ?? {};

  if (operator) {
    value.warn(`ends at the unquoted ${operator}, as in Compose; quote it, or run the command with sh -c`);
  }

  return words.map((word) => textNode(node.at, word, written.has(word) ? literalDollars(word) : ""));
}

const literalDollars = (text: string): string => text.replace(/\$/g, "$&$&");

/** Podman takes a list of words as JSON. */
function jsonOf(words: readonly Text[]): Text {
  const json = (key: "text" | "written"): string => JSON.stringify(words.map((word) => word[key]));
  return textNode("", json("text"), json("written"));
}

function quotedWords(unit: UnitWriter, command: Value): string[] {
  return wordsOf(command).map((word) => {
    // Quadlet drops an empty word, and systemd takes a semicolon for the end of the command.
    if (word.text !== "" && word.text !== ";") return quote(unit.protect(word));
    unit.add("Service", "Environment", "COMPOSE_EMPTY=");
    return quote(`${word.text}\${COMPOSE_EMPTY}`);
  });
}

/** The command lines for `post_start` or `pre_stop`. */
export function hookCommands(
  unit: UnitWriter,
  { lookup }: Project,
  hooks: Value,
  container: string,
): string[] {
  return hooks.items().map((hook) => {
    const words = quotedWords(unit, hook.check("service.post_start").get("command"));
    if (words.length === 0) hook.get("command").refuse("is required");

    const flags = [
      ...hook
        .get("user")
        .texts(forms.word)
        .map((user) => `--user=${literal(user)}`),
      ...hook
        .get("working_dir")
        .texts(forms.line)
        .map((path) => `--workdir=${literal(path)}`),
      ...(hook.get("privileged").boolean() ? ["--privileged"] : []),
      ...hook
        .get("environment")
        .entries()
        .flatMap(([name, value]) => {
          const text = value.isSet ? value.scalar()?.text : lookup(name);
          return text === undefined ? [] : `--env=${unit.hide(`${name}=${text}`)}`;
        }),
    ];

    return ["podman", "exec", ...flags.map(quote), container, ...words].join(" ");
  });
}

export function writeCommand(unit: UnitWriter, service: Value): void {
  const entrypoint = service.get("entrypoint");
  const program = wordsOf(entrypoint);
  if (entrypoint.isSet) {
    unit.expandedOption("Entrypoint", "entrypoint", program.length > 0 ? unit.protect(jsonOf(program)) : "");
  }

  const words = quotedWords(unit, service.get("command"));
  if (words.length > 0) {
    unit.add("Container", "Exec", words.join(" "));
  } else if (service.get("command").isSet && !entrypoint.isSet) {
    service
      .get("command")
      .warn("is empty, so the image's command runs; to prevent that, also set entrypoint");
  }
}

/** `onMissing` gets each required file that does not exist. */
export function environmentOf(
  project: Project,
  service: Value,
  onMissing: (item: Value, label: string) => void = () => {},
): Map<string, Text> {
  const { files, lookup } = project;
  const variables = new Map<string, Text>();
  for (const item of service.get("env_file").items()) {
    const isShort = item.node?.kind === "text";
    const path = (isShort ? item : item.check("service.env_file").get("path")).required(forms.line);
    if (path === undefined) continue;

    const text = readSource(project, path, item);
    if (text === undefined && (isShort || item.get("required").boolean() !== false)) {
      onMissing(item, files.label(path));
    } else if (text === undefined) {
      const [at, problem] = [item.get("path").at, `${files.label(path)} does not exist`];
      noteAbsence(project, { at, name: path, problem, remedy: "provide it, or create it empty" });
    }

    const source = { ...project, lookup: (name: string) => lookup(name) ?? variables.get(name)?.text };
    const read =
      !isShort && item.get("format").oneOf("raw")
        ? parseRawEnvironment(text ?? "", files.label(path), lookup)
        : parseEnvironment(text ?? "", files.label(path), source);

    for (const [name, value] of read) variables.set(name, value);
  }

  for (const [name, value] of service.get("environment").entries()) {
    const text = value.isSet ? value.scalar()?.text : lookup(name);
    if (text !== undefined) {
      variables.set(name, textNode(value.at, text));
    } else {
      const problem = `the variable ${name} is not set`;
      noteAbsence(project, { at: value.at, name, problem, remedy: "set it, or remove this entry" });
      variables.delete(name);
    }
  }

  return variables;
}

/** Podman reads no longer line from an environment file. */
const LINE_BYTES_MAX = 65_000;

/** Lines that follow from the values of variables: those with several lines, and the owner that PUID gives. */
const dependsOnValues = /\.multiline$|--image=\S+ - \d+$/m;

export function writeEnvironment(unit: UnitWriter, project: Project, service: Value): Map<string, Text> {
  const missing = new Map<Value, string>();
  const environment = environmentOf(project, service, (item, label) => missing.set(item, label));

  // The cluster stores the whole environment as one secret, so it cannot keep a part and change the rest.
  const isKept =
    missing.size > 0 &&
    environment.size === 0 &&
    unit.hasSecret("env") &&
    !dependsOnValues.test(unit.deployed ?? "");
  if (isKept) unit.add("Container", "EnvironmentFile", unit.attach("env", undefined));
  for (const [item, label] of missing) item.lack(`names ${label}, which does not exist`, isKept);

  let [lines, multiline] = ["", ""];
  for (const [name, value] of environment) {
    refuseResolver(value, `${service.name}.environment.${name}`, project.findings);
    const line = `${name}=${value.text}`;
    if (!/^[^\s#=\0][^\s=\0]*$/.test(name) || line.includes("\0")) {
      project.findings.refuse(value, `${service.name} has an invalid environment variable; write NAME=VALUE`);
    } else if (!/[\r\n]/.test(line) && Buffer.byteLength(line) < LINE_BYTES_MAX) {
      lines += `${line}\n`;
    } else if (/^[A-Za-z_]\w*$/.test(name)) {
      // Podman's file has no syntax for these, so it takes them from its own environment.
      multiline += environmentLine(name, value.text);
      unit.option(undefined, "env", name);
    } else {
      project.findings.refuse(value, `${name} has several lines, so its name must be letters, digits and _`);
    }
  }

  if (lines !== "") unit.add("Container", "EnvironmentFile", unit.attach("env", lines));
  if (multiline !== "") unit.add("Service", "EnvironmentFile", unit.attach("multiline", multiline));
  return environment;
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));
const span = (ms: number): string => (ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`);

/** The command of a check for Podman; `none` if the check is disabled, and undefined if the image's own check applies. */
function testOf(check: Value): Text | "none" | undefined {
  const test = check.get("test");
  if (check.get("disable").boolean()) return "none";
  if (!test.node) return undefined;

  const shell = textNode(test.at, "CMD-SHELL");
  const [kind, ...words] = test.node.kind === "text" ? [shell, test.node] : wordsOf(test);
  const [first] = words;
  if (kind?.text === "NONE") return "none";
  if (!first || (kind?.text !== "CMD" && kind?.text !== "CMD-SHELL")) {
    return test.refuse("must begin with CMD, CMD-SHELL or NONE, followed by the command");
  }

  if (kind.text === "CMD-SHELL") {
    const joined = (key: "text" | "written"): string => words.map((word) => word[key]).join(" ");
    return jsonOf([shell, textNode(test.at, joined("text"), joined("written"))]);
  }

  // Podman would give a list of one word to a shell, which the image may lack.
  return words.length > 1 ? jsonOf(words) : textNode(test.at, `CMD ${first.text}`, `CMD ${first.written}`);
}

/**
 * The cluster runs the check, so Podman needs no timer of its own, which would outlive a fenced container. `isAwaited`: another
 * service starts only when this one is healthy, so its start job lasts until then.
 */
export function writeHealth(
  unit: UnitWriter,
  service: Value,
  container: string,
  isAwaited: boolean,
): undefined {
  const check = service.get("healthcheck").check("service.healthcheck");
  const test = testOf(check);
  if (test === "none") {
    if (isAwaited) check.refuse("is disabled, but another service waits for service_healthy");
    return unit.add("Container", "HealthCmd", "none");
  }

  if (test === undefined && !isAwaited) {
    return check.isSet ? check.warn("has no test, so the cluster does not check the container") : undefined;
  }

  const intervalMs = check.get("interval").duration() || 30_000;
  const timeoutMs = check.get("timeout").duration() || 30_000;
  const retries = check.get("retries").count() || 3;

  // Docker also tolerates `retries` failures after the start period. The cluster repeats a failed check every second.
  const startMs = clamp(
    (check.get("start_period").duration() ?? 0) + retries * intervalMs,
    30_000,
    3_600_000,
  );

  if (test) {
    unit.expandedOption("HealthCmd", "health-cmd", unit.protect(test));
    unit.add("Container", "HealthInterval", "disable");
    unit.add("Container", "HealthTimeout", span(Math.max(1_000, timeoutMs)));
  }

  unit.add("X-Flotilla", "HealthCheck", `exec:podman healthcheck run ${container}`);
  unit.add("X-Flotilla", "HealthInterval", span(clamp(intervalMs, 1_000, 3_600_000)));
  unit.add("X-Flotilla", "HealthTimeout", span(clamp(timeoutMs + 5_000, 0, 60_000)));
  unit.add("X-Flotilla", "HealthRetries", clamp(retries, 1, 99));
  unit.add("X-Flotilla", "HealthStartPeriod", span(startMs));
  if (!isAwaited) return;

  unit.run("ExecStartPost", "await_health", container, String(Math.ceil(startMs / 1_000)));
}

const signals: Readonly<Record<string, number>> = { HUP: 1, INT: 2, QUIT: 3, USR1: 10, USR2: 12 };

interface Restart {
  readonly restart: Value;
  readonly policy: string | undefined;
  readonly attempts: string | undefined;
}

/** As in Compose, `deploy.restart_policy` takes precedence. */
function restartOf(service: Value): Restart {
  const given = service.get("deploy").get("restart_policy").check("service.deploy.restart_policy");
  if (given.isSet) {
    const restart = given.get("condition");
    const condition = restart.oneOf("none", "on-failure", "any", "no", "always", "unless-stopped") ?? "any";
    const attempts = condition === "on-failure" ? given.get("max_attempts").text(forms.count) : undefined;
    return { restart, policy: condition === "any" ? "always" : condition, attempts };
  }

  const restart = service.get("restart");
  const policies = /^(no|none|false|always|unless-stopped|on-failure(:\d{1,6})?)$/;
  const [policy, attempts] =
    restart.text([policies, "no, always, unless-stopped or on-failure[:N]"])?.split(":") ?? [];
  return { restart, policy, attempts };
}

/** `isJob`: another service waits for this one to complete. */
export function writeLifecycle(unit: UnitWriter, service: Value, isJob: boolean): void {
  const { restart, policy, attempts } = restartOf(service);
  const signal = service.get("stop_signal").text([/^[A-Za-z\d+-]+$/, "a signal such as SIGINT"]);
  const graceMs = service.get("stop_grace_period").duration();
  const graceS = graceMs === undefined ? undefined : Math.ceil(graceMs / 1_000);

  unit.option("StopSignal", "stop-signal", signal);
  unit.add("Container", "StopTimeout", graceS);

  // The stop may first have to wait a minute for a snapshot.
  if (graceS !== undefined) unit.add("Service", "TimeoutStopSec", Math.max(70, graceS + 30));
  unit.add("Service", "TimeoutStartSec", "infinity");

  const update = service.get("deploy").get("update_config").check("service.deploy.update_config");
  const [monitor, action] = [update.get("monitor"), update.get("failure_action")];
  if (action.isSet && !["rollback", "pause", "continue"].includes(action.text() ?? "")) {
    action.refuse("must be rollback, pause or continue");
  } else if (action.isSet && action.text() !== "rollback") {
    unit.add("X-Flotilla", "AutoRollback", "no");
  } else {
    unit.add("Unit", "X-ComposeFailureAction", action.text());
  }

  // A container is active before its program has begun, so the cluster's default of a second would accept most crashes.
  const monitorMs = monitor.duration() ?? (isJob ? undefined : 5_000);
  if (monitorMs !== undefined && monitorMs > 3_600_000) monitor.refuse("must be at most 1h");
  unit.add("X-Flotilla", "MinHealthyTime", monitorMs === undefined ? undefined : span(monitorMs));

  const isAlways = policy === "always" || policy === "unless-stopped";
  if (isJob) {
    if (isAlways) {
      restart.refuse("must be no or on-failure, because another service waits for its completion");
    }

    unit.add("Service", "Type", "oneshot");
    unit.add("Service", "RemainAfterExit", "yes");
  } else {
    // A container that is ended by a signal exits with 128 plus its number. That is no failure if the unit was being stopped.
    const number = Number(signal) || signals[signal?.toUpperCase().replace(/^SIG/, "") ?? ""] || 15;
    const statuses = [...new Set([137, 143, 128 + clamp(number, 1, 64)])].map(String);
    if (isAlways) {
      unit.add("Service", "SuccessExitStatus", statuses.join(" "));
    } else {
      // Status 0 completes the service. Its unit stays active, so its dependants can start, and it does not run twice.
      unit.add("Service", "RemainAfterExit", "yes");

      // With SuccessExitStatus=, a container that was killed would count as completed too.
      unit.run("ExecStopPost", "accept_stop", "%n", ...statuses);
    }
  }

  if (!isAlways && policy !== "on-failure") return;

  unit.add("Service", "Restart", isAlways ? "always" : "on-failure");
  unit.add("Service", "RestartSec", 1);
  unit.add("Unit", "StartLimitIntervalSec", Number(attempts) ? "1h" : 0);
  if (Number(attempts)) unit.add("Unit", "StartLimitBurst", Number(attempts) + 1);
}

/** Labels and annotations may contain passwords, as those for a proxy's authentication do. */
export function writePairs(unit: UnitWriter, key: string, pairs: Value): void {
  for (const [name, value] of pairs.entries()) {
    const text = value.scalar();
    if (name === "" || name.includes("=")) value.refuse("is not a valid name");
    else unit.add("Container", key, quote(`${literal(name)}=${text ? unit.protect(text) : ""}`));
  }
}
