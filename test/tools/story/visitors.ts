import { createHash, X509Certificate } from "node:crypto";
import type { Internet } from "../rig/internet.ts";
import { say, until } from "./telling.ts";

const INTERVAL_MS = 500;
const PATIENCE_MS = 3_000;

/** Enough to meet each of three addresses. */
const VISITS_AFTERWARDS = 20;

interface Visit {
  readonly beganMs: number;
  readonly tookMs: number;
  readonly hasFailed: boolean;
}

/**
 * Sends new visitors, who have no DNS cache, during an action and until the site is well again. `disturbedS` is the time from the
 * action's beginning to the arrival of the last visitor who got an error, or had to wait for longer than PATIENCE_MS.
 */
export async function visitDuring({ curl }: Internet, url: string, act: () => Promise<unknown>) {
  const visit = async (): Promise<Visit> => {
    const beganMs = Date.now();
    const error = await curl("--max-time", "30", url).then(
      () => undefined,
      ({ stderr }) => String(stderr).trim(),
    );

    if (error !== undefined) say(error);
    return { beganMs, tookMs: Date.now() - beganMs, hasFailed: error !== undefined };
  };

  const isDisturbed = ({ hasFailed, tookMs }: Visit): boolean => hasFailed || tookMs > PATIENCE_MS;
  const pending: Promise<Visit>[] = [];
  const timer = setInterval(() => pending.push(visit()), INTERVAL_MS);
  const startMs = Date.now();

  try {
    await act();
    const during = pending.length;
    await until("visitors are served", async () => {
      const latest = await Promise.all(pending.slice(during).slice(-VISITS_AFTERWARDS));
      return latest.length === VISITS_AFTERWARDS && !latest.some(isDisturbed);
    });
  } finally {
    clearInterval(timer);
  }

  const visits = await Promise.all(pending);
  const failed = visits.filter(({ hasFailed }) => hasFailed).length;
  const disturbedS = ((visits.findLast(isDisturbed)?.beganMs ?? startMs) - startMs) / 1000;
  const longestS = Math.max(...visits.map(({ tookMs }) => tookMs)) / 1000;

  say(
    `${failed} of ${visits.length} visits failed, the longest took ${longestS} s, and none was disturbed after ${disturbedS} s`,
  );
  return { failed, disturbedS };
}

/** The page as Chromium shows it. Chromium has no option for a root certificate, so it is given the key of the CA's intermediate. */
export async function browse({ asVisitor, ca, directory }: Internet, url: string): Promise<string> {
  const { publicKey } = new X509Certificate(
    await asVisitor("curl", "-f", "--cacert", ca.apiFile, ca.intermediateUrl),
  );

  const pin = createHash("sha256")
    .update(publicKey.export({ type: "spki", format: "der" }))
    .digest("base64");

  return asVisitor(
    "chromium",
    ...["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run"],
    ...["--disable-background-networking", "--no-proxy-server", `--user-data-dir=${directory}/chromium`],
    `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${new URL(url).hostname}`,
    `--ignore-certificate-errors-spki-list=${pin}`,
    "--dump-dom",
    url,
  );
}
