import { test } from "uvu";
import * as assert from "uvu/assert";
import { isQuadlet, serviceOf } from "../../../../../src/features/containers/options.ts";
import { convert, web } from "./project.ts";

/** A cluster, to which `apply` adds a project on a machine. */
function createCluster() {
  const [deployed, members] = [new Map(), new Map()];

  const apply = (project: string, machine: string, text: string, more = {}) => {
    const result = convert(
      { "compose.yaml": `name: ${project}\n${text}` },
      {},
      {},
      { deployed, members, ...more },
    );

    for (const { name, text } of result.files) {
      const unit = isQuadlet(name) ? serviceOf(name) : name;
      deployed.set(unit, text);
      members.set(unit, { project, machine: { id: machine } });
    }

    return result;
  };

  return { apply, deployed };
}

const joining = (network: string, ...lines: string[]): string =>
  `${web("networks: [shared]", ...lines)}networks: { shared: { external: true, name: ${network} } }\n`;

for (const name of ["front_default", "front-default"]) {
  test(`a project joins ${name} with the settings of its definition, which does not change`, () => {
    const { apply } = createCluster();
    const text = `${web()}networks: { default: { ipam: { config: [{ subnet: 10.9.0.0/24 }] } } }`;
    const { files } = apply("front", "m1", text);
    const { values, reports } = apply("back", "m1", joining(name));
    assert.equal(
      [
        ...["NetworkName", "X-ComposeNetwork", "Subnet"].flatMap((key) => values("back-shared.network", key)),
        ...reports,
      ],
      ["front_default", "front_default", "10.9.0.0/24"],
    );
    assert.equal(apply("front", "m1", text).files, files);
  });
}

test("a project that cannot run with the others stays apart, with the remedy", () => {
  const { apply } = createCluster();
  apply("front", "m1", joining("proxy", 'ports: ["81:80"]'));
  apply("placed", "m2", web());

  const survey = { found: [], unanswered: [], dataset: { machine: { id: "m2" } } };
  for (const [project, text, remedy, more] of [
    ["placed", joining("proxy"), "flotillactl move placed m1"],
    ["imported", joining("proxy"), "flotillactl move imported m1", { survey }],
    ["rival", joining("proxy", 'ports: ["81:80"]'), "both publish port 81"],
    ["picky", `${joining("proxy")}x-flotilla: { metadata: [disk=ssd] }`, "needs disk=ssd"],
  ]) {
    const { values, reports } = apply(project, "m2", text, more);
    assert.equal(values(`${project}-shared.network`, "X-ComposeNetwork"), []);
    assert.match(reports.join(), remedy);
  }
});

test("a deployed network with a hyphen in its name keeps that name", () => {
  const { apply, deployed } = createCluster();
  apply("front", "m1", web());
  deployed.set("front-default-network.service", "NetworkName=front-default\n");

  const { values, reports } = apply("back", "m1", joining("front_default"));
  assert.equal(values("back-shared.network", "NetworkName"), ["front-default"]);
  assert.match(reports.join(), "--rerender");

  const again = apply("front", "m1", web());
  assert.equal(
    [again.values("front-default.network", "X-ComposeNetwork"), again.reports],
    [["front-default"], []],
  );
});

for (const line of ["expose: [3000]", 'ports: ["127.0.0.1:81:3000"]', 'ports: ["3000"]']) {
  test(`a route with ${line} gets a loopback port that no other unit has, and keeps it`, () => {
    const { apply, deployed } = createCluster();

    const published = () =>
      apply("shop", "m1", web(line, "x-flotilla: { routes: [a.test] }"))
        .values("shop-web.container", "PublishPort")
        .at(-1);

    const first = published();
    assert.match(first, /^127\.0\.0\.1:6\d{4}:3000$/);

    deployed.set("other.service", deployed.get("shop-web.service")).delete("shop-web.service");
    const second = published();
    assert.is.not(second, first);

    deployed.delete("other.service");
    assert.is(published(), second);
  });
}

test("port 53 on all addresses is refused", () => {
  const isRefused = (port: string): boolean =>
    /error .*DNS server/.test(convert({ "compose.yaml": web(`ports: ["${port}"]`) }).reports.join());

  assert.equal(["53:53/udp", "192.0.2.9:53:53/udp", "5353:53"].map(isRefused), [true, false, false]);
});

const withOption = (option: string): string => `{ driver_opts: { com.docker.network.bridge.${option} } }`;

test("a network's host binding applies to the ports without an address, also in other projects", () => {
  const { apply } = createCluster();
  const ports = 'ports: [81:80, 82, "0.0.0.0:83:80", { target: 80, published: 84 }]';
  const expected = ["127.0.0.1:81:80", "127.0.0.1::82", "0.0.0.0:83:80", "127.0.0.1:84:80"];

  const own = apply(
    "shop",
    "m1",
    `${web(ports)}networks: { default: ${withOption("host_binding_ipv4: 127.0.0.1")} }`,
  );
  assert.equal(own.values("shop-web.container", "PublishPort"), expected);
  assert.equal(own.values("shop-web.container", "Port"), ["tcp-83:83"]);

  const guest = apply(
    "blog",
    "m1",
    `${web(ports)}networks: { default: { external: true, name: shop_default } }`,
  );
  assert.equal(guest.values("blog-web.container", "PublishPort"), expected);
});

test("an option that closes a network is refused, unless the network is as closed without it", () => {
  const reportsOf = (option: string, others = "  db: { image: d }\n"): string =>
    convert({
      "compose.yaml": `${web()}${others}networks: { default: ${withOption(option)} }`,
    }).reports.join();

  assert.match(reportsOf('enable_icc: "false"'), /^error .*different networks/);
  assert.match(reportsOf("enable_ip_masquerade: 0"), /^error .*internal: true/);
  assert.match(reportsOf("gateway_mode_ipv4: isolated"), /^error /);
  assert.match(reportsOf("host_binding_ipv4: localhost"), /^error .*IP address/);
  assert.equal([reportsOf("enable_icc: true"), reportsOf("enable_icc: false", "")], ["", ""]);
});

test("replicas cannot be only on internal networks", () => {
  const file = `${web("scale: 2")}networks: { default: { internal: true } }`;
  assert.match(convert({ "compose.yaml": file }).reports.join(), /^error .*outgoing connections/);
});

test("projects with the same container name or loopback port are not grouped", () => {
  for (const [line, remedy] of [
    ["container_name: web", "both use the container name web"],
    ['ports: ["[::1]:90-99:90-99"]', "both publish port 90"],
  ]) {
    const { apply } = createCluster();
    apply("live", "m1", joining("proxy", line));

    const { values, reports } = apply("staging", "m2", joining("proxy", line));
    assert.equal(values("staging-shared.network", "X-ComposeNetwork"), []);
    assert.match(reports.join(), remedy);
  }
});

const mail = {
  "compose.yaml": `${web('networks: { web: { ipv6_address: "fd00:29::5" } }', "labels: [own=$OWN]")}networks:
  web:
    enable_ipv6: false
    labels: [token=$TOKEN]
    ipam: { config: [{ subnet: 172.29.0.0/24 }, { subnet: "fd00:29::/64", gateway: "fd00:29::1" }] }`,
};

const variables = { TOKEN: "hunter2", OWN: "other" };

test("enable_ipv6: false omits IPv6 subnets and addresses", () => {
  const { values, text } = convert(mail, variables);
  assert.equal(values("shop-web.network", "Subnet"), ["172.29.0.0/24"]);
  assert.not.match(text("shop-web.network") + text("shop-web.container"), "fd00");
});

test("a variable in a network's label is a secret, apart from those of a service of the same name", () => {
  const { values, text } = convert(mail, variables);
  assert.not.match(text("shop-web.network"), "hunter2");
  assert.match(text(values("shop-web.network", "Secret")[0]), "hunter2");
  assert.match(text("shop-web.values"), "other");
});

test("a network is not isolated, whatever Podman's default is", () => {
  assert.equal(convert(mail, variables).values("shop-web.network", "Options"), ["isolate=false"]);
});

test.run();
