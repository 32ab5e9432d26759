// The `power` command of `just demo --keep`.
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";

const [socketPath, ...words] = process.argv.slice(2);
const path = `/${words.map(encodeURIComponent).join("/")}`;

try {
  const [response] = await once(request({ socketPath, path, method: "POST" }).end(), "response");
  if (response.statusCode !== 200) throw new Error(await text(response));
  console.log(await text(response));
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
