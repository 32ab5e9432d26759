// Runs a rendered caddy.service on loopback as systemd would, on free ports instead of 80 and 443.
import "../features.ts";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { request as secureRequest } from "node:https";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { splitWords } from "../../src/core/unit/values.ts";
import { caddyVariables } from "../../src/features/proxy/decisions/caddy.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import { skipFileIf } from "../needs.ts";

/** FLOTILLA_CADDY selects another version. */
export const caddy = process.env["FLOTILLA_CADDY"] ?? "/usr/bin/caddy";
const current = await findTemplate("caddy.service");
const script = fileURLToPath(new URL("../../src/features/proxy/scripts/certificates.sh", import.meta.url));
export const cleanups = [];

export async function cleanUp() {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

/**
 * Restarts the test file in its own network namespace. The unit changes a kernel setting without which a reload resets new
 * connections, and a test must not change it for the host. No other test can take a free port there, either.
 */
export function enterPrivateNetwork() {
  if (process.env["FLOTILLA_PRIVATE_NETWORK"]) return;

  const setup = fileURLToPath(new URL("./private-network.sh", import.meta.url));
  const namespaces = process.getuid() === 0 ? ["--net"] : ["--net", "--map-root-user"];
  const run = (...argv) => spawnSync("unshare", [...namespaces, "sh", setup, ...argv], { stdio: "inherit" });
  skipFileIf(run("true").status === 0 ? undefined : "cannot set up a network namespace");
  process.exit(run(process.execPath, ...process.execArgv, ...process.argv.slice(1)).status ?? 1);
}

/** An application that answers with its name, closes the connection for /crash, and echoes after an upgrade. */
export async function startApplication(name) {
  const requests = [];
  const server = createServer(async (incoming, response) => {
    requests.push(incoming);
    if (incoming.url === "/crash") return incoming.socket.destroy();
    response.end([name, ...(await incoming.toArray().catch(() => ["aborted"]))].join(" "));
  });

  server.on("upgrade", (_, socket) => {
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
    socket.on("error", () => socket.destroy()).pipe(socket);
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  const stop = () => void server.close();
  cleanups.push(stop);

  return { address: `127.0.0.1:${port}`, port, requests, stop };
}

export function temporaryDirectory() {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-caddy-`);
  cleanups.push(() => rmSync(directory, { recursive: true }));
  return directory;
}

/**
 * `declared` maps the values of Route= to addresses. `retryMs` shortens the time for which requests are held. `machine` makes it one
 * of several proxies: it has a `host`, `ports`, `peers` and an `environment`. `program` is the path of Caddy.
 */
export async function startProxy(
  settings,
  variables,
  {
    pem = "",
    declared = {},
    retryMs = 10_000,
    machine = undefined,
    template = current,
    program = caddy,
  } = {},
) {
  const directory = temporaryDirectory();
  const host = machine?.host ?? "127.0.0.1";
  mkdirSync(`${directory}/ingress`);
  writeFileSync(`${directory}/ingress/site.pem`, pem);

  const [plain, secure] = [await startApplication(""), await startApplication("")];
  for (const placeholder of [plain, secure]) placeholder.stop();

  const { httpPort, tlsPort } = machine?.ports ?? { httpPort: plain.port, tlsPort: secure.port };
  const { text } = renderTemplate(template, { issuer: "internal", ...settings });

  const valuesOf = (key) =>
    [...text.matchAll(new RegExp(`^${key}=(.*)`, "gm"))].map(([, value]) =>
      value
        .replace(/\S*flotilla-certificates.sh/, script)
        .replaceAll("%t", directory)
        .replaceAll("%N", "ingress")
        .replaceAll("%%", "%")
        .replaceAll("/usr/bin/caddy", program),
    );

  const environmentOf = (upstreams, sites) =>
    Object.fromEntries(
      caddyVariables(
        parseUnit("ingress.service", text).flotilla.proxy,
        new Map(
          (settings.routes ?? [])
            .map((_, index) => `UPSTREAM_${index + 1}`)
            .map((name) => [name, upstreams[name]?.match(/\S+/g) ?? []]),
        ),
        Object.entries(sites).map(([route, addresses]) => ({
          ...parseUnit("a.service", `[X-Flotilla]\nPort=http:1\nRoute=${route}`).flotilla.routes[0],
          addresses,
        })),
        machine?.peers,
      ),
    );

  const local = `{\nhttp_port ${httpPort}\nhttps_port ${tlsPort}\ndefault_bind ${host}\nrenew_interval 1s`;
  const input = [local, ...valuesOf("StandardInputText").slice(1)]
    .join("\n")
    .replaceAll(" 10s", ` ${retryMs}ms`)
    .replace("< 10000", `< ${retryMs}`);

  const run = (line, more) => {
    const [command, ...args] = splitWords(line.replace(/^-/, "").replaceAll("$$", "$"), "drop");
    const env = {
      PATH: `${dirname(program)}:${process.env["PATH"]}`,
      XDG_DATA_HOME: directory,
      XDG_CONFIG_HOME: directory,
      RUNTIME_DIRECTORY: `${directory}/ingress`,
      ...machine?.environment,
      ...more,
    };

    const running = promisify(execFile)(command, args, { env });
    running.child.stdin.on("error", () => running.child.stdin.destroy()).end(input);
    return running;
  };

  // The commands that need root are left to the tests on machines.
  const runSteps = async (key, environment) => {
    for (const line of valuesOf(key).filter((one) => /^-?\//.test(one))) await run(line, environment);
  };

  await runSteps("ExecStartPre", environmentOf(variables, declared));
  const server = run(valuesOf("ExecStart")[0], environmentOf(variables, declared));

  const kill = () => {
    void server.child.kill("SIGKILL");
    return Promise.allSettled([server]);
  };

  cleanups.push(kill);
  const output = [];
  server.child.stderr.on("data", (chunk) => output.push(chunk));

  const hasStarted = new Promise((resolve) =>
    server.child.stderr.on("data", (log) => log.includes("serving initial configuration") && resolve(true)),
  );
  await Promise.race([server, hasStarted]);
  await runSteps("ExecStartPost", environmentOf(variables, declared));

  const send = (url, options = {}) => {
    const { protocol, hostname, pathname: path } = new URL(url);
    const common = { host, path, agent: false, ...options };
    common.headers = { host: hostname, ...options.headers };

    return protocol === "http:"
      ? request({ ...common, port: httpPort })
      : secureRequest({ ...common, port: tlsPort, servername: hostname, rejectUnauthorized: false });
  };

  return {
    kill,
    log: () => output.join(""),
    reload: (changed, sites = declared) =>
      runSteps("ExecReload", { ...environmentOf(changed, sites), MAINPID: String(server.child.pid) }),
    /** The status, followed by the redirection or the body. */
    ask: async (url, { body = undefined, ...options } = {}) => {
      const [response] = await once(
        send(url, { method: body ? "POST" : "GET", ...options }).end(body),
        "response",
      );

      const content = Buffer.concat(await response.toArray());
      return `${response.statusCode} ${response.headers.location ?? content}`.trim();
    },
    upgrade: async (url) => {
      const [, socket] = await once(
        send(url, { headers: { connection: "Upgrade", upgrade: "websocket" } }).end(),
        "upgrade",
      );
      cleanups.push(() => socket.destroy());

      return socket;
    },
  };
}
