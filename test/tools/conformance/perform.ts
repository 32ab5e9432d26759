import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { answerLines } from "./fleet.ts";
import { play } from "./fleetctl/play.ts";
import type { Stage } from "./stage.ts";

/** A command that takes longer hangs. */
const LIMIT_MS = 60_000;
const BODY_BYTES_MAX = 1 << 20;

/** Does what a step says, and gives what came of it in the words of a scenario. */
export function perform(stage: Stage, command: string): Promise<string[]> {
  const [, method, path, body] = /^(GET|PUT|PATCH|DELETE|POST) (\/\S*) ?(.*)$/.exec(command) ?? [];
  if (method !== undefined && path !== undefined) return ask(stage, method, path, body ?? "");

  const [program, ...args] = command.split(" ");
  return program === "fleetctl" ? playFleetctl(stage, args) : runShell(stage, command);
}

async function playFleetctl({ fleetctl }: Stage, args: readonly string[]): Promise<string[]> {
  const { stdout, stderr, status } = await play(fleetctl, args);
  return [
    ...outputLines("stdout", stdout.join("\n")),
    ...outputLines("stderr", stderr.join("\n")),
    `rc=${status}`,
  ];
}

function runShell({ directory, env }: Stage, command: string): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const child = spawn("bash", ["-c", command], {
      cwd: directory,
      env,
      stdio: ["ignore", "pipe", "pipe"],
      timeout: LIMIT_MS,
    });

    let stdout = "";
    let stderr = "";
    child.stdout.on("data", (chunk) => (stdout += chunk));
    child.stderr.on("data", (chunk) => (stderr += chunk));
    child.on("error", reject);

    child.on("close", (code, signal) =>
      resolve([
        ...outputLines("stdout", stdout),
        ...outputLines("stderr", stderr),
        signal === null ? `rc=${code}` : `ended by ${signal} after ${LIMIT_MS / 1000} s`,
      ]),
    );
  });
}

const outputLines = (stream: string, text: string): string[] =>
  text === ""
    ? []
    : text
        .replace(/\n$/, "")
        .split("\n")
        .map((line) => `${stream}| ${line}`.trimEnd());

/** A request to the first machine's member, as a client of the cluster makes it. */
function ask({ env }: Stage, method: string, path: string, body: string): Promise<string[]> {
  const url = new URL(path, env["FLOTILLACTL_ENDPOINT"]);
  const pem = (name: string) => readFileSync(env[name] ?? "");
  const options = {
    method,
    ca: pem("FLOTILLACTL_CA_FILE"),
    cert: pem("FLOTILLACTL_CERT_FILE"),
    key: pem("FLOTILLACTL_KEY_FILE"),
    timeout: LIMIT_MS,
    headers: {
      ...(body === ""
        ? {}
        : { "content-type": "application/json", "content-length": Buffer.byteLength(body) }),
    },
  };

  return new Promise((resolve, reject) => {
    const asked = request(url, options, (answer) => {
      let text = "";
      answer.setEncoding("utf8");
      answer.on("data", (chunk) => (text = `${text}${chunk}`.slice(0, BODY_BYTES_MAX)));
      answer.on("error", reject);

      answer.on("end", () =>
        resolve(
          answerLines(answer.statusCode ?? 0, answer.headers["content-type"], text).map((l) => l.trimEnd()),
        ),
      );
    });

    asked.on("error", reject);
    asked.end(body);
  });
}
