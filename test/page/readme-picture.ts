// Takes the README's picture: the real UI and leader, with simulated machines. `node test/page/readme-picture.ts`
import { fileURLToPath } from "node:url";
import { openBrowser } from "./browser.ts";
import { allowCopies, showCluster } from "./shown-cluster.ts";

const service = "[Service]\nExecStart=/bin/x\n";

function project(name: string, port: number): Record<string, string> {
  const part = `${service}[Unit]\nX-ComposeProject=${name}\n`;
  const container = (role: string) => `${part}X-ComposeService=${role}\nRequires=${name}.service\n`;
  return {
    [`${name}.service`]: `${part}[X-Flotilla]\nData=/var/lib/${name}\nDataStandby=btrfs\n`,
    [`${name}-db.service`]: container("db"),
    [`${name}-web.service`]: `${container("web")}[X-Flotilla]\nPort=http:${port}\n`,
  };
}

const [browser, cluster] = await Promise.all([openBrowser(), showCluster(3)]);

try {
  const [own] = cluster.consensus.members();
  cluster.consensus.members = () =>
    [own.id, "w2", "w3"].map((id, n) => ({ ...own, id, address: `192.0.2.${n + 1}:7400` }));

  allowCopies(cluster);
  await cluster.start(project("shop", 8080));
  await cluster.start(project("wiki", 8081));
  await cluster.start({
    "app-redis.service": service,
    "mail.service": service,
    "ingress.service": `${service}[X-Fleet]\nGlobal=true\n`,
  });
  await browser.look({ width: 1000, height: 900, isStill: true });
  await browser.open(await cluster.addressFor("read"));
  await browser.until(`/Cluster is healthy.* ago.* ago/s.test(document.body?.innerText)`, 120_000);

  const top = `document.querySelector(".events").closest("section").offsetTop`;
  await browser.look({ width: 1000, height: await browser.run<number>(top), isStill: true });
  await browser.picture(fileURLToPath(new URL("../../docs/web-ui.png", import.meta.url)));
} finally {
  await browser.close();
  await cluster.end();
}
