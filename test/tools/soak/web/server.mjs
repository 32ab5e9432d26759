// A replica of the soak's web application. It reports the release and the secret that it was started with.
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";

const { VERSION, CRASH_AFTER_MS } = process.env;
const answer = JSON.stringify({
  process: randomUUID(),
  version: Number(VERSION),
  isMigrated: existsSync(`/srv/nas/schema-${VERSION}`),
  token: readFileSync(new URL("token", import.meta.url), "utf8").trim(),
});
createServer((_, response) => response.end(answer)).listen(Number(process.argv[2]));
if (Number(CRASH_AFTER_MS) > 0) setTimeout(() => process.exit(1), Number(CRASH_AFTER_MS));
