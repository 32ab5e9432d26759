import * as assert from "uvu/assert";
import { proxySettings } from "../../../../src/bootstrap/init/proxy.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeGenerator } from "./generator.ts";

const test = workspaceSuite("the proxy that init writes");

const project = {
  "shop/compose.yaml":
    "x-flotilla: {}\nservices:\n  web: { image: web, x-flotilla: { routes: [shop.test], port: 80 } }\n",
  "shop/flotilla.toml": proxySettings,
};

const ownProxy = (name: string): string =>
  `[[render]]\ntemplate = "caddy.service"\nset = { name = "${name}", issuer = "internal" }\n`;

const proxiesIn = ({ replica }): [string, boolean][] =>
  [...replica.state.units]
    .filter(([, { text }]) => text.includes("\nProxy="))
    .map(([name, { text }]) => [name, text.includes("local_certs")]);

test.before.each(fakeGenerator);

for (const name of ["ingress", "edge"]) {
  for (const order of [["proxy"], ["shop", "proxy"]]) {
    test(`yields to ${name} after applying ${order.join(" and ")}`, async ({ write, run, cluster }) => {
      write({ ...project, "proxy/flotilla.toml": ownProxy(name) });
      for (const directory of order) await run(0, `apply ${directory}`);
      await run(0, "apply shop --prune --yes");
      assert.equal(proxiesIn(cluster), [[`${name}.service`, true]]);
    });
  }

  for (const verb of ["start", "submit"]) {
    test(`yields to ${name} from ${verb}`, async ({ write, run, cluster }) => {
      write(project);
      await run(0, "apply shop");
      await run(0, `${verb} caddy.service.njk --set name=${name} --set issuer=internal`);

      const launched = [...cluster.replica.state.units.values()].filter(
        ({ desired }) => desired === "launched",
      );
      assert.is(launched.filter(({ text }) => text.includes("\nProxy=")).length, 1);

      await run(0, `start ${name}`);
      assert.equal(proxiesIn(cluster), [[`${name}.service`, true]]);
    });
  }

  test(`returns after ${name} is destroyed`, async ({ write, run, cluster }) => {
    write(project);
    await run(0, "apply shop");
    await run(0, `start caddy.service.njk --set name=${name} --set issuer=internal`);
    await run(0, `destroy ${name}`);
    await run(0, "apply shop");
    assert.equal(proxiesIn(cluster), [["ingress.service", false]]);
  });

  test(`stays if the cluster refuses ${name}`, async ({ write, run, cluster }) => {
    write({ ...project, "site.pem": "no certificate" });
    await run(0, "apply shop");

    assert.match(
      await run(1, `start caddy.service.njk --set name=${name} --set certificate=site.pem`),
      /Error.*site.pem/,
    );
    assert.equal(proxiesIn(cluster), [["ingress.service", false]]);
  });

  test(`yields to ${name} in the same file`, async ({ write, run, cluster }) => {
    write({ ...project, "shop/flotilla.toml": proxySettings + ownProxy(name) });
    await run(0, "apply shop");
    assert.equal(proxiesIn(cluster), [[`${name}.service`, true]]);
  });
}

test("keeps its ports from other services, and can be edited", async ({ write, run, cluster }) => {
  const rival = "[Service]\nExecStart=/bin/x\n[X-Fleet]\nGlobal=true\n[X-Flotilla]\nPort=http:80\n";
  write({ ...project, "other/other.service": rival });
  await run(0, "apply shop");
  assert.match(await run(1, "apply other"), "ingress.service");

  write({ "shop/flotilla.toml": `${proxySettings}set.issuer = "internal"\n` });
  await run(0, "apply shop");
  assert.equal(proxiesIn(cluster), [["ingress.service", true]]);
});

test.run();
