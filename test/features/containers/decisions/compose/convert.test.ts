// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are Compose's variables
import "../../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../../src/core/unit/unit.ts";
import { projectOf } from "../../../../../src/features/containers/options/compose.ts";
import { convert, web } from "./project.ts";

const data = "/var/lib/flotilla-compose/shop";

const stack = `services:
  db:
    image: mariadb:11
    volumes: ["db:/var/lib/mysql"]
    healthcheck: { test: [CMD, ping, db], interval: 2s, retries: 5, start_period: 1m }
  migrate: { image: app, depends_on: { db: { condition: service_healthy } } }
  web:
    image: app
    build: { context: app, args: [A=1] }
    depends_on: { migrate: { condition: service_completed_successfully } }
volumes: { db:, more: }
`;

test("a project is one group, whose unit has the data and names no container", () => {
  const { units, values, text, reports, builds } = convert({ "compose.yaml": stack, "app/Dockerfile": "" });
  assert.equal(reports, []);
  assert.equal(
    units,
    ["shop", "shop-db", "shop-migrate", "shop-web", "shop-default-network"].map((name) => `${name}.service`),
  );
  assert.equal([values("shop.service", "Data"), values("shop.service", "DataStandby")], [[data], ["yes"]]);

  for (const name of ["db", "migrate", "web"]) {
    const of = (key: string): string[] => values(`shop-${name}.container`, key);
    assert.equal([of("Requires"), of("Exclusive")], [["shop.service"], ["yes"]]);
    assert.match(of("Network").join(), `:alias=${name},alias=${name}.shop_default,alias=shop-${name}-1,`);
    assert.is(projectOf({ name: `shop-${name}.service`, description: of("Description").join() }), "shop");
  }

  assert.equal(values("shop-db.container", "Image"), ["docker.io/library/mariadb:11"]);
  assert.equal(values("shop-migrate.container", "Image"), ["localhost/shop-web"]);
  assert.equal(
    builds.map(({ context, options }) => [context, options]),
    [["app", ["--build-arg=A=1"]]],
  );
  assert.match(text("shop-db.container"), "await_health shop-db 70\n");
  assert.match(text("shop-migrate.container"), /Type=oneshot.*\[X-Flotilla\].*After=shop-db.service/s);
  assert.equal(values("shop-migrate.container", "SuccessExitStatus"), []);
});

test("a further volume or service changes no other unit", () => {
  const before = convert({ "compose.yaml": stack });
  const override = "services: { web: { volumes: ['more:/more'] }, cache: { image: redis } }";
  const { files } = convert({ "compose.yaml": stack, "compose.override.yaml": override });
  const changed = files.filter(({ name, text }) => before.text(name) !== text).map(({ name }) => name);
  assert.equal(changed, ["shop-web.container", "shop-cache.container"]);
});

test("passwords are only in secrets", () => {
  const file = web(
    'environment: { A: hunter2, B: "hunter2\\n" }',
    "command: serve --password '${P}' ${MORE}",
    "entrypoint: [run, '${P}']",
    "healthcheck: { test: 'ping -p${P}' }",
    "labels: ['auth=${P}']",
    "secrets: [key]",
    "volumes: ['./app.conf:/app.conf:ro']",
  );

  const { files, reports, values } = convert(
    { "compose.yaml": `${file}secrets: { key: { environment: P } }`, "app.conf": "hunter2" },
    { P: "hunter2", MORE: '--key hunter"2"' },
  );
  assert.equal(reports, []);
  assert.equal(
    files.filter(({ text, isSecret }) => text.includes("hunter") !== isSecret),
    [],
  );
  assert.equal(values("shop-web.container", "Exec"), [
    "serve --password ${COMPOSE_VALUE_2} ${COMPOSE_VALUE_3} ${COMPOSE_VALUE_4}",
  ]);
});

test("a relative mount is data if a container can write to it, and otherwise ships with the release", () => {
  const mounts = [
    "./new:/new",
    "./new/public:/public:ro",
    "./full:/full",
    "./site:/site:ro",
    "./a.conf:/a.conf",
    "/cache",
  ];

  const { values, reports, archives } = convert({
    "compose.yaml": web("volumes:", ...mounts.map((mount) => `  - ${mount}`)),
    "full/a": "",
    "site/a": "",
    "a.conf": "",
  });
  assert.equal(values("shop-web.container", "Volume"), [
    `${data}/directories/new:/new:z`,
    `${data}/directories/new/public:/public:ro,z`,
    `${data}/directories/full:/full:z`,
    "%t/flotilla-compose/%N/@files/site:/site:ro,z",
    "/var/lib/flotilla-compose/shop/directories/a.conf:/a.conf:z",
    `${data}/anonymous/web/cache:/cache:z`,
  ]);
  assert.equal(
    archives.flatMap(({ members }) => members.map(({ path }) => path)),
    ["full", "site"],
  );
  assert.match(reports.join("\n"), /^warning compose.yaml:7 .* part of the project's data.*$/);
});

test("volumes_from shares anonymous volumes too", () => {
  const { values } = convert({
    "compose.yaml": `${web("volumes: [/site]")}  proxy: { image: a, volumes_from: ['web:ro'] }`,
  });
  assert.equal(values("shop-proxy.container", "Volume"), [`${data}/anonymous/web/site:/site:ro,z`]);
});

test("the machine decides on memory limits", () => {
  const { text, values } = convert({ "compose.yaml": web("mem_limit: 1g", "memswap_limit: 2g", "cpus: 1") });
  assert.match(text("shop-web.container"), " memory_options --memory=1g --memory-swap=2g\n");
  assert.equal(values("shop-web.container", "PodmanArgs"), [
    "$OTHER_VOLUMES",
    "--cpus=1",
    "$TASK_LIMIT",
    "$MEMORY_OPTIONS",
  ]);
});

test("missing files are told apart from errors", () => {
  const file = web("build: app", "env_file: a.env", "secrets: [key]", "volumes: ['./a.conf:/a.conf']");
  const { findings } = convert({
    "compose.yaml": `${file.replace("image: nginx", "init: true")}secrets: { key: { file: key } }`,
  });
  assert.equal(
    findings.map(({ kind, at }) => `${kind} ${at}`),
    [4, 5, 7, 8].map((line) => `missing compose.yaml:${line}`),
  );
});

test("ports are published and reserved, and a route leads to one", () => {
  const { values, reports } = convert({
    "compose.yaml": web(
      "ports: [22:22, 3000, '127.0.0.1:81:81', '[::]:53-54:53-54/udp', { target: 80, published: 8080 }]",
      "x-flotilla: { routes: [example.org], port: 80 }",
    ),
  });

  const of = (key: string): string[] => values("shop-web.container", key);
  assert.equal(reports, []);
  assert.equal(of("PublishPort"), ["22:22", "3000", "127.0.0.1:81:81", "[::]:53-54:53-54/udp", "8080:80"]);
  assert.equal(of("Port"), ["tcp-22:22", "udp-53:53/udp", "udp-54:54/udp", "tcp-8080:8080"]);
  assert.equal(of("Route"), ["example.org=tcp-8080"]);
});

test("replicas are instances outside the group", () => {
  const { units, values } = convert({
    "compose.yaml": `x-flotilla: { metadata: [zone=a] }\n${web("x-flotilla: { replicas: 2, after: [db@.service] }")}`,
  });
  assert.equal(units, ["shop.service", "shop-web@.service", "shop-web@1.service", "shop-web@2.service"]);
  assert.equal(
    ["Requires", "Network", "After", "MachineMetadata"].map((key) => values("shop-web@.container", key)),
    [[], [], ["db@.service"], ["zone=a"]],
  );
});

test("backups get their secret", () => {
  const file = `x-flotilla: { backup: /srv/b, interval: 10s, max_data_loss: 1m30s }\n${web("volumes: [/a]")}`;
  const { text } = convert({ "compose.yaml": file, "restic.env": "RESTIC_PASSWORD=p\n" });
  assert.match(
    text("shop.service"),
    "DataInterval=10s\nMaxDataLoss=90s\nDataBackup=/srv/b\nDataSecret=shop.restic.env\n",
  );
  assert.is(text("shop.restic.env"), "RESTIC_PASSWORD=p\n");
});

test("what would run differently than it is written is refused or warned of", () => {
  const cases: [string, RegExp][] = [
    [web("volumes: ['a:/a']"), /^error .*volume a, which is not declared/],
    [`${web("volumes: ['a:/a']")}volumes: { a: { external: true } }`, /^warning .*is external/],
    [web("volumes: [/a]", "scale: 2"), /^error .*replicas cannot have/],
    [web("volumes: ['/var/run/docker.sock:/s']"), /^missing .*Docker's socket, which is left out/],
    [web("networks: [a]"), /^error .*not declared/],
    [web("depends_on: [web]"), /^error .*cycle/],
    [web("depends_on: [db]"), /^error .*does not exist/],
    [web("ports: ['80-90:80-81']"), /^error .*same length/],
    [web("x-flotilla: { routes: [a.org] }"), /^error .*needs the port/],
    [web("command: a 'b"), /^error .*quote/],
    [web("init: maybe"), /^error .*true or false/],
    [`${web()}  default-network: { image: a }`, /^error .*named shop-default-network.service/],
  ];

  for (const [file, expected] of cases) {
    assert.match(convert({ "compose.yaml": file }).reports.join("\n"), expected);
  }
});

test("the keys of unused declarations are checked, and those of used ones are reported once", () => {
  const rest = "volumes: { used: { colour: 1 }, spare: { colour: 1 } }\nconfigs: { spare: { colour: 1 } }";
  const { reports } = convert({ "compose.yaml": `${web("volumes: [used:/a]")}${rest}` });
  assert.equal(reports.map((one) => one.split(" ")[2]).sort(), [
    "configs.spare.colour",
    "volumes.spare.colour",
    "volumes.used.colour",
  ]);
});

test("a volume with other driver options is another volume of Podman", () => {
  const nameFor = (device: string): string =>
    convert({
      "compose.yaml": `${web("volumes: [nas:/a]")}volumes: { nas: { driver_opts: { type: nfs, device: "${device}" } } }`,
    })
      .values("shop-nas.volume", "VolumeName")
      .join();

  assert.is(nameFor(":/a"), nameFor(":/a"));
  assert.is.not(nameFor(":/a"), nameFor(":/b"));
});

const convertWeb = (lines: string[], rest = "") =>
  convert({ "compose.yaml": web(...lines) + rest, "site/a": "" });

test("a container that can write to storage outside the dataset is exclusive", () => {
  const nas = 'volumes: { nas: { driver_opts: { type: nfs, device: ":/a" } } }';

  const exclusive = (mount: string) =>
    convertWeb([`volumes: ["${mount}"]`], nas).values("shop-web.container", "Exclusive");

  assert.equal(["nas:/a", "/srv/nas:/a", "nas:/a:ro"].map(exclusive), [["yes"], ["yes"], []]);
});

test("a volume's name means what it does in Compose", () => {
  const named = (volumes: string) => convertWeb(["volumes: [db:/a]"], `volumes: ${volumes}`);
  assert.is(
    named("{ db: { name: shop_db } }").text("shop-web.container"),
    named("{ db: }").text("shop-web.container"),
  );
  assert.match(named("{ db: , old: { name: db } }").reports.join(), /^error .*would share/);
});

test("what would behave differently than in Compose is reported", () => {
  const reports = (lines: string[], rest = "") => convertWeb(lines, rest).reports.join();
  const php = "  php: { image: php, volumes: [./site/up:/up] }";
  assert.match(
    convertWeb(["volumes: [./site:/srv:ro]"], php).text("shop-web.container"),
    "directories/site/up:/srv/up:ro",
  );
  assert.is(reports(["volumes: [./site:/srv:ro, ./site/up:/srv/up:ro]"], php), "");
  assert.match(reports(['ports: ["192.0.2.7:80:80"]']), "other machines may lack");
  assert.match(reports(["network_mode: service:m"], "  m: { image: m, scale: 2 }"), /^error .*has replicas/);
});

test("a release is watched for longer than a plain service's, or as long as the file says", () => {
  const timeOf = (...lines: string[]) => convertWeb(lines).values("shop-web.container", "MinHealthyTime");
  assert.equal([timeOf(), timeOf("deploy: { update_config: { monitor: 1m } }")], [["5s"], ["60s"]]);
});

test("a mounted file that names Docker's DNS server is reported", () => {
  const { reports } = convert({
    "compose.yaml": web("volumes: [./a.conf:/a.conf:ro]"),
    "a.conf": "resolver 127.0.0.11;",
  });
  assert.match(reports.join(), /^warning .*a.conf.*127.0.0.11/);
});

test("the secrets of inactive services are not shipped", () => {
  const rest = "  b: { image: b, profiles: [b], env_file: b.env }\nsecrets: { key: { file: key } }";
  const { sources } = convertWeb([], rest);
  for (const path of ["b.env", "key", "restic.env"]) assert.ok(sources.has(path), path);
});

test("an optional dependency only orders the starts", () => {
  const lines = ["depends_on: { b: { condition: service_healthy, required: false } }"];
  const { text, values } = convertWeb(lines, "  b: { image: b }");
  assert.not.match(text("shop-web.container"), "expect_active");
  assert.equal(values("shop-web.container", "After"), ["shop.service"]);
  assert.match(text("shop-web.container"), "await_optional shop-b.service");
});

test("service_started does not wait for the health that another service awaits", () => {
  const rest =
    "  a: { image: a, links: [b], depends_on: { b: { condition: service_healthy } } }\n  b: { image: b }";
  const { text } = convertWeb(["depends_on: [b]"], rest);
  assert.match(text("shop-web.container"), /X-ComposeAfterStart=shop-b.*await_start shop-b/s);
  assert.not.match(text("shop-a.container"), /AfterStart|await_start/);
});

test("a service can complete, unless it always restarts", () => {
  const remains = (policy: string) =>
    convertWeb([`restart: ${policy}`])
      .values("shop-web.container", "RemainAfterExit")
      .join();

  assert.equal(["no", "on-failure", "always", "unless-stopped"].map(remains), ["yes", "yes", "", ""]);
});

test("the host name is stable, and belongs to the network namespace", () => {
  for (const [line, name] of [
    ["init: true", "shop-web"],
    ["container_name: my_queue.1", "my-queue-1"],
    ["hostname: own", "own"],
    ["network_mode: service:b", "shop-b"],
    ["network_mode: host", ""],
    ["uts: host", ""],
  ] as const) {
    assert.is(convertWeb([line], "  b: { image: b }").values("shop-web.container", "HostName").join(), name);
  }
});

test("extra_hosts in both forms are merged", () => {
  const { values } = convert({
    "compose.yaml": web("extra_hosts: [db=192.0.2.1]"),
    "compose.override.yaml": web("extra_hosts: { cache: 192.0.2.2 }"),
  });
  assert.equal(values("shop-web.container", "AddHost"), ["db:192.0.2.1", "cache:192.0.2.2"]);
});

const withImageVolume = (lines: string[], rest = "") =>
  convert({ "compose.yaml": web(...lines) + rest }, {}, { "shop-web": ["/var/db"] });

test("a VOLUME of the image is in the dataset, unless the file mounts something there", () => {
  const kept = `${data}/anonymous/web/var+db:/var/db:z`;
  const { values, reports } = withImageVolume([], "  copy: { image: a, volumes_from: [web] }");
  assert.equal([reports, values("shop.service", "Data")], [[], [data]]);

  for (const name of ["web", "copy"]) assert.equal(values(`shop-${name}.container`, "Volume"), [kept]);
  const volumesOf = (line: string) => withImageVolume([line]).values("shop-web.container", "Volume");
  assert.equal(volumesOf("volumes: [./db:/var/db/]"), [`${data}/directories/db:/var/db:z`]);
  assert.equal(volumesOf("volumes: [./var:/var]"), [`${data}/directories/var:/var:z`, kept]);
  assert.equal(volumesOf('tmpfs: "/var/db/:size=1m"'), []);
});

test("a stop waits for a snapshot, which fencing need not wait for", () => {
  const { text, values } = withImageVolume([]);
  assert.match(values("shop-web.container", "ExecStop").join(), "/run/shop-pause");

  const service = /^\[Service\]\n.*?\n\n/ms.exec(text("shop-web.container"))?.[0];
  assert.is(parseUnit("shop-web.service", `${service}ExecStart=/bin/a\n`, "web").setup, undefined);
});

test("replicas whose image has a VOLUME are refused with the line to add", () => {
  const [report = "", ...others] = withImageVolume(["scale: 2"]).reports;
  assert.equal([report.startsWith("error compose.yaml:"), others], [true, []]);
  assert.equal(withImageVolume(["scale: 2", report.replace(/.* add /, "")]).reports, []);
});

test("networks and shared volumes stay with the group, and do not tie replicas to it", () => {
  const rest = 'volumes: { nas: { driver_opts: { type: nfs, device: ":/a" } } }';
  const single = convertWeb(["volumes: [nas:/a]"], rest);
  for (const name of ["shop-nas.volume", "shop-default.network"]) {
    assert.equal(single.values(name, "MachineOf"), ["shop.service"]);
  }

  const [name] = single.values("shop-nas.volume", "VolumeName");
  const { values, text } = convertWeb(["volumes: [nas:/a]", "scale: 2"], rest);
  assert.equal([values("shop-web@.container", "Volume"), text("shop-nas.volume")], [[`${name}:/a`], ""]);
  assert.match(text("shop-web@.container"), `create --ignore --opt=type=nfs --opt=device=:/a ${name}\n`);
});

test("pull_policy decides which images are kept, and changes no unit", () => {
  const withPolicy = (policy: string) =>
    convert({ "compose.yaml": `services: { a: { image: a, pull_policy: ${policy} } }` });

  assert.equal(withPolicy("missing").pullPolicies, { "shop-a.service": "missing" });
  assert.equal(withPolicy("missing, scale: 2").pullPolicies, { "shop-a@.service": "missing" });
  assert.equal(
    [withPolicy("always").pullPolicies, withPolicy("always").findings],
    [{ "shop-a.service": "always" }, []],
  );
  assert.equal(withPolicy("missing").files, withPolicy("always").files);
  assert.match(withPolicy("daily").findings[0].message, "write missing or always");
});

test.run();
