// Takes the picture of the README: `node --import tsx test/page/readme-picture.ts`.
import { setTimeout } from "node:timers/promises";
import { openBrowser } from "./browser.ts";
import { showCluster } from "./shown-cluster.ts";

const service = "[Service]\nExecStart=/bin/x\n";
const [browser, cluster] = await Promise.all([openBrowser(), showCluster(3)]);
try {
  await cluster.start({
    "db.service": `${service}[X-Flotilla]\nExclusive=yes\n`,
    ...Object.fromEntries(
      ["cache", "mail", "queue", "web@1", "web@2"].map((name) => [`${name}.service`, service]),
    ),
  });
  await browser.open(await cluster.addressFor("read"));
  await browser.look({ width: 1000, height: 730, isDark: false });
  await browser.until(`document.querySelector("h1")?.textContent`, 60_000);
  const home = cluster.home("db.service") ?? "";
  cluster.cutOff(home);
  while ((cluster.home("db.service") ?? home) === home) await setTimeout(200);
  await setTimeout(3_000);
  await browser.picture("docs/web-ui.png");
} finally {
  await browser.close();
  await cluster.end();
}
