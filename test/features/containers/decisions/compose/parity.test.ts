// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are Compose's variables
import { test } from "uvu";
import * as assert from "uvu/assert";
import { compare, isDeliberate } from "../../../../tools/compose/compare.ts";
import { convert, web } from "./project.ts";

// Forms that Docker Compose accepts, and the warnings where the result differs.

const unit = "shop-web.container";

function accept(file: string, others: Readonly<Record<string, string>> = {}) {
  const result = convert({ "compose.yaml": file, ...others });
  assert.equal(
    result.findings.filter(({ kind }) => kind !== "warning"),
    [],
  );

  return { ...result, warnings: result.reports.join("\n") };
}

const options: readonly (readonly [given: string, line: string, warning?: string])[] = [
  ["command: run -v 2>&1", "Exec=run -v", "ends at the unquoted >"],
  ["command: run 'a;b' `c|d`;", 'Exec=run "a;b" "`c|d`"', "unquoted ;"],
  ["command: 'run\n    it''s ok''\n'\n    user: \"me\\\n    \"", 'Exec=run "its ok"'],
  ["command: [\n    'a]', # c\n  b\n]\n    labels: {\n    a: b }", 'Exec="a]" b'],
  ["devices: [{ source: /dev/a, target: /dev/b, permissions: r }]", "AddDevice=/dev/a:/dev/b:r"],
  ["user: www", "lift_task_limit"],
  ["working_dir: /scratch", "working_directory --image=docker.io/library/nginx /scratch"],
  ["volumes: [v:/v]\nvolumes: { v: { driver_opts: { o: bind, device: $PWD/v } } }", "directories/v:/v:z"],
  [
    "volumes: [{ type: volume, source: v, target: /v, volume: { subpath: a } }]\nvolumes: { v: }",
    "volumes/v/a:/v:z",
  ],
  ['extra_hosts: ["a.test: 192.0.2.1"]', "AddHost=a.test:192.0.2.1"],
  ["deploy: { update_config: { failure_action: pause } }", "AutoRollback=no"],
  ["deploy: { update_config: { failure_action: rollback } }", "X-ComposeFailureAction=rollback"],
  ["cpus: .5", "PodmanArgs=--cpus=.5"],
  ["cpu_quota: 5000", "PodmanArgs=--cpu-quota=5000"],
  ["ports: [9000-9005:90]", "PublishPort=9000:90", "any free port"],
  ["healthcheck: { test: ok, interval: 1d }", "HealthInterval=3600s"],
  ["device_cgroup_rules: ['c 1:3 r']", 'PodmanArgs="--device-cgroup-rule=c 1:3 r"'],
  ["deploy: { restart_policy: { condition: on-failure, max_attempts: 2 } }", "StartLimitBurst=3"],
  ["deploy: { restart_policy: { condition: any }, placement: {} }", "Restart=always"],
  ["volumes: [{ type: tmpfs, target: /t, tmpfs: { mode: 1023 } }]", "Tmpfs=/t:mode=01777"],
  ["volumes: [{ type: tmpfs, target: /t, tmpfs: { mode: 1777 } }]", "Tmpfs=/t:mode=1777", "write 01777"],
  ["volumes: [./a.net:/www/a.net]", "directories/a.net:/www/a.net:z"],
  ["volumes: [/srv/a.net:/www/a.net]", "directory /srv/a.net", "x-flotilla.paths"],
  [
    "post_start: [{ command: warm up, user: root, environment: [A=1] }]",
    "ExecStartPost=podman exec --user=root --env=${COMPOSE_VALUE_1} shop-web warm up",
  ],
  ["pre_stop: [{ command: [drain] }]", "ExecStop=-podman exec shop-web drain"],
  ["build: ./absent", "Image=docker.io/library/nginx", "the image is pulled"],
  ["security_opt: [no-new-privileges:true]", "no-new-privileges=true", "add apparmor=unconfined"],
  ["security_opt: [no-new-privileges, apparmor:unconfined]", "apparmor=unconfined"],
  ["network_mode: container:t\n  tunnel: { image: t, container_name: t }", "Network=shop-tunnel.container"],
];

for (const [given, line, warning] of options) {
  test(`accepts ${given}`, () => {
    const { text, warnings } = accept(web(given));
    assert.match(text(unit), `${line}\n`);
    assert.match(warnings, warning ?? /^$/);
  });
}

test("a mode without a leading zero is decimal, unless it only makes sense as octal", () => {
  for (const [given, mode] of [
    ["256", "0400"],
    ["288", "0440"],
    ["420", "0644"],
    ["440", "440"],
    ["'256'", "256"],
  ]) {
    const file = `${web(`secrets: [{ source: s, mode: ${given} }]`)}secrets: { s: { content: x } }`;
    assert.match(accept(file).text(unit), `/s ${mode}\n`);
  }
});

test("values that Compose would change keep their text, with a warning", () => {
  const read = (value: string) => accept(web(`environment: { A: ${value} }`));
  for (const value of ["True", "2.50", "007", "1_0", "1e3", "0x1F", "2020-01-02", "+1"]) {
    assert.is(read(value).text("shop-web.env"), `A=${value}\n`);
    assert.match(read(value).warnings, "keeps its text");
  }

  for (const value of ["true", "'007'", "0", "2.5", "10000000", "1.2.3", "yes"]) {
    assert.is(read(value).warnings, "");
  }

  assert.match(
    accept(web("env_file: e"), { e: "A= # later\nB=1 # fine" }).warnings,
    /^warning e:1 A .*comment.*$/,
  );
});

test("included and extended files have their own directories and variables", () => {
  const { text, builds } = accept(
    `include: [db/c.yaml]\n${web("extends: { file: lib/b.yaml, service: b }")}`,
    {
      ".env": "A=outer",
      "db/.env": "A=inner\nB=inner",
      "db/c.yaml": "services: { db: { build: {}, environment: [A=$A, B], volumes: [./data:/d, ../up:/u] } }",
      "lib/b.yaml": "services: { b: { env_file: e } }",
      "lib/e": "C=lib",
    },
  );
  assert.is(text("shop-db.env") + text("shop-web.env"), "A=outer\nB=inner\nC=lib\n");
  assert.match(text("shop-db.container"), /directories\/db\/data:\/d:z\n.*directories\/up:\/u:z\n/s);
  assert.is(builds[0]?.context, "db");
});

test("x-flotilla.standby selects a synchronous volume", () => {
  const project = (standby: string): string =>
    `${web("volumes: [./data:/d]")}x-flotilla: { standby: ${standby} }`;

  for (const value of ["sync", "sync 20G", "true"]) {
    assert.match(
      accept(project(value)).text("shop.service"),
      `DataStandby=${value.replace("true", "yes")}\n`,
    );
  }

  assert.match(convert({ "compose.yaml": project("false") }).reports.join(), "such as sync 20G");
  assert.match(accept(`${web()}x-flotilla: { standby: sync }`).warnings, "has no volumes");
});

test("cycles, deep nesting and open quotes are refused by name", () => {
  for (const [file, message] of [
    [`include: [compose.yaml, compose.yaml]\n${web()}`, "forms a cycle"],
    [`a: ${"[".repeat(5_000)}${"]".repeat(5_000)}`, "50 levels"],
    [web("user: 'a", "hostname: 'b'"), "invalid YAML"],
    [web("network_mode: container:other"), "under include"],
    [`${web()}x-flotilla: { address: here }`, "must be IP"],
    [`${web()}x-flotilla: { failover_delay: 2h }`, "at most 1h"],
  ] as const) {
    assert.match(convert({ "compose.yaml": file }).reports.join(), message);
  }
});

test("COMPOSE_FILE in a subdirectory reads its files there, and keeps the layout of the data", () => {
  const { text, archives, warnings } = accept("", {
    ".env": "COMPOSE_FILE=live/c.yaml",
    "live/c.yaml": web("env_file: [e, top]", "volumes: [./data:/d, ./site:/s:ro]"),
    "live/e": "A=live",
    "live/data/": "",
    "live/site/index": "",
    e: "A=test",
    top: "B=1",
  });
  assert.is(text("shop-web.env"), "A=live\nB=1\n");
  assert.match(text(unit), "/shop/directories/data:/d:z\n");
  assert.is(archives[0]?.members[0]?.path, "live/site");
  assert.match(warnings, "in place of live/top");
});

test("a network's driver options are translated", () => {
  const options = ["driver.mtu: 1400", "bridge.name: br0", "bridge.host_binding_ipv4: 127.0.0.1"];
  const { text, warnings } = accept(
    `${web()}networks: { default: { driver_opts: { ${options.map((one) => `com.docker.network.${one}`)} } } }`,
  );
  assert.match(text("shop-default.network"), "Options=mtu=1400\nPodmanArgs=--interface-name=br0\n");
  assert.is(warnings, "");
  assert.match(
    accept(`${web()}networks: { default: { external: { name: n } } }`).text("shop-default.network"),
    "NetworkName=n\n",
  );
});

test("zero replicas keep their data", () => {
  const { units, text } = accept(web("scale: 0", "volumes: [./data:/d]"));
  assert.equal(units, ["shop.service"]);
  assert.match(text("shop.service"), "\nData=");
});

test("the lines that replace a proxy's settings work as they are printed", () => {
  const rule = "traefik.http.routers.r.rule";
  for (const [given, ...routes] of [
    [
      `labels: ["${rule}=Host(\`a.test\`) || Host(\`b.test\`) && PathPrefix(\`/b\`)", traefik.http.services.s.loadbalancer.server.port=3000]`,
      "a.test=tcp-3000",
      "b.test/b=tcp-3000",
    ],
    ["labels: ['traefik.frontend.rule=Host:a.test']", "a.test=tcp-80"],
    ["labels: { caddy: a.test, caddy.reverse_proxy: '{{upstreams 5000}}' }", "a.test=tcp-5000"],
    ["labels: { caddy: a.test, caddy.reverse_proxy: '/api/* {{upstreams 80}}' }", "a.test/api=tcp-80"],
    [
      "labels: { caddy: a.test, caddy.handle_path: /e/*, caddy.handle_path.0_reverse_proxy: '{{upstreams 81}}' }",
      "a.test/e=tcp-81",
    ],
    ["environment: { VIRTUAL_HOST: 'a.test, b.test', VIRTUAL_PORT: 81 }", "a.test=tcp-81", "b.test=tcp-81"],
  ] as const) {
    const [, ...lines] = /add (x-flotilla: \{.*\})/.exec(accept(web(given)).warnings) ?? [];
    const { values, warnings } = accept(web(given, ...lines));
    const target = values(unit, "PublishPort").join().split(":").at(-1);
    assert.equal(
      [values(unit, "Route").map((one) => one.replace("=route", `=tcp-${target}`)), warnings],
      [routes, ""],
    );
  }
});

test("the advice for a label that removes a prefix says that a route keeps it", () => {
  const labels = "labels: { caddy: a.test, caddy.handle_path: /e/*, caddy.handle_path.reverse_proxy: x }";
  assert.match(accept(web(labels)).warnings, /routes: \[a.test\/e\].*keeps its prefix/);
});

test("a protecting label is refused on a service that others can reach", () => {
  for (const label of [
    "traefik.http.routers.r.middlewares=sso@file",
    "traefik.http.middlewares.m.basicauth.users=me:hunter2",
    "traefik.http.middlewares.m.ipallowlist.sourcerange=192.0.2.0/24",
    "traefik.http.routers.r.rule=Host(`a.test`) && ClientIP(`192.0.2.1`)",
    "caddy.forward_auth=sso",
  ]) {
    for (const labels of [`labels: ["${label}"]`, `deploy: { labels: ["${label}"] }`]) {
      for (const door of [
        "ports: [81:80]",
        "x-flotilla: { routes: [a.test], port: 80 }",
        "network_mode: host",
        "network_mode: service:vpn\n  vpn: { image: v, ports: [81:80] }",
      ]) {
        const reports = convert({ "compose.yaml": web(labels, door) }).reports.join("\n");
        assert.match(reports, /^error .*admit everyone.*directives/m, `${labels} ${door}`);
        assert.not.match(reports, "hunter2");
      }

      accept(web(labels, "ports: [127.0.0.1:81:80]"));
    }
  }
});

test("middlewares that turn nobody away are accepted", () => {
  const labels = [
    "routers.r.middlewares=zip@docker,tls",
    "middlewares.zip.compress=true",
    "middlewares.tls.redirectscheme.scheme=https",
  ];
  accept(web(`labels: ${JSON.stringify(labels.map((one) => `traefik.http.${one}`))}`, "ports: [81:80]"));
});

test("each value that names Docker's DNS server is reported once", () => {
  const file = web("command: [-r, 127.0.0.11]", "environment: [A=127.0.0.11, B=127.0.0.110]", "env_file: e");
  assert.equal(
    convert({ "compose.yaml": file, e: "C=127.0.0.11:53" }).findings.map(({ at }) => at),
    ["compose.yaml:4", "compose.yaml:5", "e:1"],
  );
});

test("the comparison with Compose finds a difference that has no warning", () => {
  const ours = accept(web("environment: { A: 1.0, B: x, C: same }"));
  const theirs = { image: "nginx", networks: { default: null }, environment: { A: "1", B: "y", C: "same" } };
  assert.equal(
    compare(ours, { web: theirs, db: {} }).differences.map((one) => [one.subject, isDeliberate(ours, one)]),
    [
      ["environment.A", true],
      ["environment.B", false],
      ["exists", false],
    ],
  );
});

test("the secrets of a build stay on this host", () => {
  const file = web(
    "build: { context: app, secrets: [a, { source: a, target: b }] }\nsecrets: { a: { file: key } }",
  );

  const { builds, files } = accept(file, { "app/Dockerfile": "", key: "hunter2" });
  assert.equal(Object.fromEntries(builds[0]!.secrets), { a: "key", b: "key" });
  assert.not.match(JSON.stringify(files), "hunter2");
});

test.run();
