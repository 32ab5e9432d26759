import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isQuadlet, serviceOf } from "../../../src/features/containers/options.ts";
import { hooks } from "../../../src/features/firewall/scripts.ts";
import { leading } from "../../core/leader/leading.ts";
import { convert } from "../containers/decisions/compose/project.ts";

async function scene(units) {
  const cluster = await leading("m1", "m2", "m3");
  const sent = {};
  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.maintainFirewall = async (settings) => {
      sent[id] = settings.declarations;
    };
  }

  await cluster.start(units);

  /** The unit's text, followed by the files that the feature adds, other than the script. */
  const installed = (name) => {
    const { view } = cluster.leader;
    const { text, files = [] } = hooks.extendUnit(
      view,
      view.state.units.get(name),
      cluster.home(name),
    ).record;
    return [text, ...files.filter((file) => !file.name.endsWith(".sh")).map((file) => file.text)].join("");
  };

  return { ...cluster, installed, declaredFor: (name) => sent[cluster.home(name)] ?? [] };
}

const service = (options, lines = "") =>
  `[Service]\nExecStart=/bin/web\n${lines}\n[X-Flotilla]\nPort=http:8081 metrics:9000\n${options}\n`;

test("a routed port is closed before its unit starts, except to the unit's own clients", async () => {
  const { installed, declaredFor } = await scene({
    "web.service": service("Route=http://a.test", "IPAddressAllow=localhost 198.51.100.7"),
  });

  assert.equal(declaredFor("web.service"), ["routed 8081 198.51.100.7/32"]);
  assert.match(
    installed("web.service"),
    /\nrouted 8081 198.51.100.7\/32\n.*ExecStartPre=\+.* protect( \S+){3}\n/s,
  );
});

test("a proxy's own route closes the port of a unit that runs already", async () => {
  const { installed, declaredFor, start } = await scene({ "web.service": service("") });
  assert.equal([declaredFor("web.service"), installed("web.service")], [[], service("")]);

  const options = "Proxy=private\nProxyRoute=a.test=web.service\nUpstream=UPSTREAM_1=web.service";
  await start({ "proxy.service": `[Service]\nExecStart=/bin/proxy\n[X-Flotilla]\n${options}\n` });
  assert.equal(declaredFor("web.service"), ["routed 8081"]);
});

/** The containers and networks of a project, much as Quadlet generates them, with one instance of each template. */
function generated(file) {
  const { files, reports } = convert({ "compose.yaml": file });
  assert.equal(reports, []);

  const units = files
    .filter(({ name }) => isQuadlet(name) || name === "shop.service")
    .map(({ name, text }) => {
      if (!isQuadlet(name)) return [name, text];

      const network = /^NetworkName=(.*)/m.exec(text)?.[1];
      const required = [...text.matchAll(/^Network=([\w-]+)\.network/gm)].map(
        ([, stem]) => `Requires=${stem}-network.service\n`,
      );
      const kept = text.replace(/^(File|Secret)=.*\n/gm, "").replace(/^\[(Container|Network)\]/m, "[X-$1]");
      const command = network ? `network create --ignore ${network}` : "run --rm image";
      return [
        serviceOf(name).replace("@", "@1"),
        `${kept}[Unit]\n${required.join("")}[Service]\nExecStart=/usr/bin/podman ${command}\n`,
      ];
    });

  return Object.fromEntries(units);
}

const shop = `services:
  app: { image: a, scale: 2, networks: [back], extra_hosts: ["cache:192.0.2.7"] }
  db: { image: d, networks: { back: { aliases: [store, db.example.org] } }, expose: [7000] }
  cache: { image: c, networks: [back] }
  admin: { image: a }
networks: { back: }`;

test("replicas get a network of their own, and links to the services on their networks", async () => {
  const { installed, declaredFor, home, replica } = await scene(generated(shop));
  const text = installed("shop-app@1.service");
  const hosts = [...text.matchAll(/ --add-host=([^:]+):169\.254\./g)].map(([, host]) => host);

  assert.match(
    text,
    /\nExecStartPre=\S+ network create .* shop_app.replicas\nExecStart=\S+ run --network=shop_app.replicas /,
  );
  assert.equal(hosts.sort(), ["db", "shop-cache-1", "shop-db-1", "store"]);
  assert.match(text, "\nnetwork shop_app.replicas\n");
  assert.match(installed("shop-db.service"), "\nnetwork shop_back\n");

  const linksOn = (unit) => declaredFor(unit).filter((line) => line.includes(" shop-db.service "));
  const links = linksOn("shop-app@1.service").map((line) => line.split(" "));
  const { address } = replica.state.machines.get(home("shop-db.service"));

  assert.equal(linksOn("shop-db.service"), linksOn("shop-app@1.service"));
  assert.equal(
    links.map(([, , , port]) => Number(port)),
    [3306, 5432, 6379, 27_017, 7000],
  );
  assert.not.match(declaredFor("shop-app@1.service").join(), "admin");

  const closed = declaredFor("shop-db.service").find((line) => line.startsWith("private "));
  for (const [, , virtual, , , machine, privatePort] of links) {
    assert.ok(text.includes(`=db:${virtual} `) && machine === address && closed.includes(privatePort));
  }
});

test.run();
