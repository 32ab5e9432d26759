// A replica of the soak's web applications. It reports the release and the secret that it was started with.
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";

const { APPLICATION, VERSION, CRASH_AFTER_MS, HOST, LISTEN_AT_MS = 0, RETRY_MS } = process.env;

const answer = JSON.stringify({
  application: APPLICATION,
  process: randomUUID(),
  version: Number(VERSION),
  isMigrated: existsSync(`/srv/nas/schema-${VERSION}`),
  token: readFileSync(new URL("token", import.meta.url), "utf8").trim(),
});

function serve({ url, socket }, response) {
  if (url !== "/") appendFileSync("/srv/nas/requests", `${APPLICATION} ${url}\n`);
  if (url.endsWith("/abort")) socket.destroy();
  else response.end(answer);
}

function listen(port) {
  const server = createServer(serve).listen(Number(port), HOST);
  if (RETRY_MS) server.on("error", () => setTimeout(listen, Number(RETRY_MS), port));
}

for (const port of process.argv.slice(2)) setTimeout(listen, Math.max(0, LISTEN_AT_MS - Date.now()), port);
if (Number(CRASH_AFTER_MS) > 0) setTimeout(() => process.exit(1), Number(CRASH_AFTER_MS));
