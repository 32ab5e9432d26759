import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Readable, Writable } from "node:stream";

/** One page in a headless Chromium, driven over its debugging pipe: https://chromedevtools.github.io/devtools-protocol */
export interface Browser {
  /** Runs an expression in the page, and gives its value. */
  run<T>(expression: string): Promise<T>;
  /** Resolves with the first value of the expression that is true. */
  until<T>(expression: string, limitMs?: number): Promise<T>;
  open(address: string): Promise<void>;
  look(as: {
    readonly width: number;
    readonly height: number;
    readonly isDark?: boolean;
    readonly isStill?: boolean;
  }): Promise<void>;
  /** Presses a key, such as `Tab`. */
  press(key: string): Promise<void>;
  picture(file: string): Promise<void>;
  /** What the page complained about: errors of scripts, and what its policy forbids. */
  readonly complaints: string[];
  send<T>(method: string, params?: object): Promise<T>;
  /** Opens another window. Its `close` leaves the browser running. */
  newTab(): Promise<Browser>;
  close(): Promise<void>;
}

interface Answer {
  readonly id?: number;
  readonly method?: string;
  readonly params?: {
    readonly entry?: { text: string };
    readonly exceptionDetails?: { text: string; exception?: { description?: string } };
  };
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

/** Messages on the pipe are JSON, each with a zero byte at its end. */
function talk(chromium: ChildProcess, onEvent: (event: Answer) => void) {
  const [to, from] = [chromium.stdio[3] as Writable, chromium.stdio[4] as Readable];
  const waiting = new Map<number, (answer: Answer) => void>();
  let rest = "";

  from.setEncoding("utf8").on("data", (chunk: string) => {
    const messages = (rest + chunk).split("\0");
    rest = messages.pop() ?? "";

    for (const message of messages) {
      const answer: Answer = JSON.parse(message);
      if (answer.id === undefined) onEvent(answer);
      else waiting.get(answer.id)?.(answer);
    }
  });

  let last = 0;
  return <T>(method: string, params: object = {}, sessionId?: string): Promise<T> =>
    new Promise((resolve, reject) => {
      const id = ++last;
      waiting.set(id, ({ result, error }) => {
        waiting.delete(id);
        if (error) reject(new Error(`${method}: ${error.message}`));
        else resolve(result as T);
      });

      to.write(`${JSON.stringify({ id, method, params, sessionId })}\0`);
    });
}

/** It reaches only this host and `hosts`. */
export async function openBrowser(hosts: readonly string[] = []): Promise<Browser> {
  const profile = mkdtempSync(join(tmpdir(), "flotilla-browser-"));
  const chromium = spawn(
    "chromium",
    [
      ...[
        "--headless=new",
        "--remote-debugging-pipe",
        "--no-first-run",
        "--disable-gpu",
        "--hide-scrollbars",
        // Chromium looks up its maker's hosts at every start.
        ["--host-resolver-rules=MAP * ~NOTFOUND", "127.0.0.1", "localhost", ...hosts].join(", EXCLUDE "),
        "--no-proxy-server",
      ],
      ...["--disable-dev-shm-usage", "--disable-background-networking", `--user-data-dir=${profile}`],
      // Chromium's own sandbox does not work as root, where these tests run. The page is ours.
      ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
    ],
    { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] },
  );

  const complaints: string[] = [];
  const ask = talk(chromium, ({ method, params }) => {
    if (method === "Log.entryAdded") complaints.push(params?.entry?.text ?? "");
    const thrown = params?.exceptionDetails;
    if (method === "Runtime.exceptionThrown") {
      complaints.push(thrown?.exception?.description ?? thrown?.text ?? "");
    }
  });

  return {
    ...(await openTab(ask, complaints)),
    close: async () => {
      await ask("Browser.close").catch(() => {});
      if (chromium.exitCode === null) await new Promise((resolve) => chromium.once("exit", resolve));
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}

async function openTab(
  ask: ReturnType<typeof talk>,
  complaints: string[],
  newWindow = false,
): Promise<Browser> {
  const { targetId } = await ask<{ targetId: string }>("Target.createTarget", {
    url: "about:blank",
    ...(newWindow && { newWindow }),
  });
  const { sessionId } = await ask<{ sessionId: string }>("Target.attachToTarget", {
    targetId,
    flatten: true,
  });

  const send = <T>(method: string, params: object = {}) => ask<T>(method, params, sessionId);
  for (const domain of ["Page", "Runtime", "Log"]) await send(`${domain}.enable`);

  const run = async <T>(expression: string): Promise<T> => {
    const { result, exceptionDetails } = await send<{
      result: { value: T };
      exceptionDetails?: { text: string; exception?: { description?: string } };
    }>("Runtime.evaluate", { expression, returnByValue: true, awaitPromise: true });
    if (exceptionDetails) throw new Error(exceptionDetails.exception?.description ?? exceptionDetails.text);

    return result.value;
  };

  return {
    run,
    send,
    complaints,
    until: async <T>(expression: string, limitMs = 10_000) => {
      for (const endMs = Date.now() + limitMs; ; await new Promise((resolve) => setTimeout(resolve, 20))) {
        const value = await run<T>(expression);
        if (value) return value;
        if (Date.now() > endMs) {
          throw new Error(
            `never true: ${expression}\n${await run("document.body.innerText.slice(0, 2000)")}`,
          );
        }
      }
    },
    open: async (url) => {
      await send("Page.navigate", { url });
    },
    look: async ({ width, height, isDark = false, isStill = false }) => {
      await send("Emulation.setDeviceMetricsOverride", {
        width,
        height,
        deviceScaleFactor: 1,
        mobile: width < 600,
      });

      await send("Emulation.setEmulatedMedia", {
        features: [
          { name: "prefers-color-scheme", value: isDark ? "dark" : "light" },
          { name: "prefers-reduced-motion", value: isStill ? "reduce" : "no-preference" },
        ],
      });
    },
    press: async (key) => {
      for (const type of ["rawKeyDown", "keyUp"]) {
        await send("Input.dispatchKeyEvent", {
          type,
          key,
          code: key,
          windowsVirtualKeyCode: { Tab: 9, Enter: 13, Escape: 27 }[key],
        });
      }
    },
    picture: async (file) => {
      const { data } = await send<{ data: string }>("Page.captureScreenshot", { format: "png" });
      writeFileSync(file, Buffer.from(data, "base64"));
    },
    newTab: () => openTab(ask, complaints, true),
    close: () => ask("Target.closeTarget", { targetId }),
  };
}
