import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Origin, planImport } from "../../../../../src/features/containers/decisions/compose/import.ts";
import { isQuadlet, serviceOf } from "../../../../../src/features/containers/options.ts";
import type { StorageSurvey } from "../../../../../src/features/containers/routes/storage.ts";
import { convert, web } from "./project.ts";

type Found = StorageSurvey["found"][number];
type Converted = ReturnType<typeof convert>;

const dataset = "/var/lib/flotilla-compose/shop";

const on = (id: string, question: string, more: Partial<Found> = {}): Found => ({
  machine: { id, address: id },
  question,
  path: question,
  exists: true,
  state: "contents",
  ...more,
});

const surveyOf = (...found: Found[]): StorageSurvey => ({
  machines: 2,
  found,
  unanswered: [],
  dataset: null,
  homes: {},
  launched: [],
});

const apply = (
  volumes: string,
  more = "",
  survey = surveyOf(),
  deployed = new Map<string, string>(),
): Converted =>
  convert(
    { "compose.yaml": web(`volumes: [${volumes}]`) + more, "acme.json": "" },
    {},
    {},
    { survey, deployed },
  );

const unitsOf = ({ files }: Converted): Map<string, string> =>
  new Map(files.filter(({ name }) => isQuadlet(name)).map(({ name, text }) => [serviceOf(name), text]));

const binds = ({ values, name }: Converted): string[] => values(`${name}-web.container`, "Volume");
const pin = ({ values }: Converted): string[] => values("shop.service", "MachineID");
const declare = (paths: string): string => `x-flotilla: { paths: { ${paths} } }\n`;

test("empty paths, writable files and external volumes join the dataset", () => {
  const volumes =
    "/opt/a:/a, /opt/a/b:/b:ro, ~/c:/c, ./acme.json:/acme.json, d:/d, e:/e, /srv/r:/r:ro, /run/x:/x";
  const project = apply(
    volumes,
    "volumes: { d: { external: { name: old } }, e: { driver_opts: { type: none, o: bind, device: /e } } }",
  );

  const replicated = [
    "paths/opt/a:/a",
    "paths/opt/a/b:/b:ro",
    "home/c:/c",
    "directories/acme.json:/acme.json",
    "volumes/old:/d",
    "paths/e:/e",
  ];
  assert.equal(binds(project), [
    ...replicated.map((one) => `${dataset}/${one}${one.endsWith(":ro") ? "," : ":"}z`),
    "/srv/r:/r:ro",
    "/run/x:/x",
  ]);
});

test("a path with contents or a disk stays in place, and holds the project there", () => {
  for (const state of ["contents", "mounted", "unmounted"] as const) {
    const project = apply("~/a:/a", "", surveyOf(on("m2", "~/a", { state, path: "/home/ann/a" })));
    assert.equal([binds(project), pin(project)], [["/home/ann/a:/a"], ["m2"]]);
    assert.match(project.reports.join(), /^warning .*x-flotilla.paths/);
  }

  const everywhere = apply("/a:/a", "", {
    ...surveyOf(on("m1", "/a"), on("m2", "/a")),
    homes: { "shop.service": "m2" },
  });
  assert.equal(pin(everywhere), []);
  assert.match(everywhere.text("shop-web.container"), "expect_contents /a");
  assert.match(
    apply("/a:/a, /b:/b", "", surveyOf(on("m1", "/a"), on("m2", "/b"))).reports.join(),
    /error .*needs \/b on m2/,
  );
});

test("a machine that does not answer may have the files", () => {
  const survey = { ...surveyOf(), unanswered: [{ machine: { id: "m2", address: "m2" }, problem: "lost" }] };
  assert.match(apply("/a:/a", "", survey).reports.join(), /^missing .*may have files on m2/);
  assert.equal(apply("/a:/a", declare("/a: replicated"), survey).reports, []);
});

test("a declaration releases the project, and a replicated path must be imported first", () => {
  const survey = surveyOf(
    on("m2", "/a/b"),
    on("m2", `${dataset}/paths/a/b`, { exists: false, state: "mounted" }),
  );

  const before = unitsOf(apply("/a/b:/b", "", survey));
  for (const policy of ["shared", "disposable"]) {
    const project = apply("/a/b:/b", declare(`/a: ${policy}`), survey, before);
    assert.equal([binds(project), pin(project), project.reports], [["/a/b:/b"], [], []]);
  }

  const replicate = (survey: StorageSurvey): string =>
    apply("/a/b:/b", declare("/a: replicated"), survey, before).reports.join();

  const imported = surveyOf(on("m2", "/a/b"), on("m2", `${dataset}/paths/a/b`));
  assert.match(replicate(survey), /^missing .*data import \. --from m2/);
  assert.is(replicate(imported), "");
  assert.match(replicate({ ...imported, launched: ["shop-web.service"] }), /^missing /);
  assert.match(
    apply("/a:/a", declare("/a: kept, /b: shared")).reports.join(),
    /must be replicated or .*\/b is ignored/,
  );
});

test("the originals of an import do not block a project whose volume is not mounted", () => {
  const survey = {
    ...surveyOf(on("m2", "/a"), on("m2", "/var/lib/docker/volumes/v/_data")),
    dataset: { machine: { id: "m1", address: "m1" }, directory: dataset, isUsed: true, isUnmounted: true },
  };

  const project = apply(
    "/a:/a, v:/v",
    `${declare("/a: replicated")}volumes: { v: { external: true } }`,
    survey,
  );
  assert.equal(binds(project), [`${dataset}/paths/a:/a:z`, `${dataset}/volumes/v:/v:z`]);
  assert.equal(
    project.reports.map((report) => /^warning .*only if they were imported/.test(report)),
    [true, true],
  );
  assert.match(project.text("shop-web.container"), "expect_imported");
});

test("a project keeps its layout, whatever the machines have later", () => {
  const volumes = '"/a b%:/a", /b:/b, /b/c:/c, ~/d:/d:ro, ~/e:/e, ./acme.json:/acme.json, v:/v';
  const more = "volumes: { v: { name: media } }";
  const first = apply(volumes, more, surveyOf(on("m2", "/b"), on("m2", "~/d", { path: "/home/ann/d" })));
  const second = apply(volumes, more, surveyOf(on("m1", "/a b%")), unitsOf(first));
  assert.equal([second.files, second.questions], [first.files, [`${dataset}/directories/acme.json`]]);

  const afterDestroy = apply("/a:/a", "", surveyOf(on("m1", "/a"), on("m2", `${dataset}/paths/a`)));
  assert.equal(binds(afterDestroy), [`${dataset}/paths/a:/a:z`]);
});

test("a project whose units record no locations keeps the paths of its mounts", () => {
  const mounts = ["/a:/a", "%t/flotilla-compose/%N/acme.json:/acme.json:ro", `${dataset}/volumes/media:/v`];
  const text = `Description=Service web of Compose project shop\nPodmanArgs="--volume=/b c:/b"\nVolume=${mounts.join("\nVolume=")}\n`;
  const project = apply(
    "/a:/a, /b c:/b, ./acme.json:/acme.json, v:/v",
    "volumes: { v: { name: media } }",
    surveyOf(),
    new Map([["shop-web.service", text]]),
  );
  assert.equal(binds(project), [mounts[0], `${mounts[1]},z`, `${mounts[2]}:z`]);
  assert.not.match(project.text("shop-web.container"), /X-ComposeStorage|expect_(contents|imported)/);
});

test("a later project uses the volumes and paths of an earlier one", () => {
  const shop = unitsOf(apply("m:/m, d:/d, /a:/a", "volumes: { m: { name: media }, d: }"));
  const other = apply(
    "media:/m, shop_d:/d, /a/b:/b:ro, d:/own",
    "name: other\nvolumes: { media: { external: true }, shop_d: { external: true }, d: }",
    surveyOf(),
    shop,
  );
  assert.equal(binds(other), [
    `${dataset}/volumes/media:/m:z`,
    `${dataset}/volumes/d:/d:z`,
    `${dataset}/paths/a/b:/b:ro,z`,
    "/var/lib/flotilla-compose/other/volumes/d:/own:z",
  ]);
  assert.ok(other.values("other-web.container", "Requires").includes("shop.service"));
  assert.equal(apply("", "", surveyOf(), unitsOf(other)).values("shop.service", "Data"), [dataset]);
});

test("an import after docker compose down needs the directory, and never replaces live data", () => {
  const project = apply("v:/v, ./up:/up, ./up/a:/a, /anonymous", "volumes: { v: }");
  const volume = { Name: "shop_v", Driver: "local", Mountpoint: "/docker/v", Options: null };

  const plan = (origin: Partial<Origin>, survey = surveyOf()) =>
    planImport(
      project,
      { machine: "m1", directory: "/srv/shop", containers: [], volumes: [volume], ...origin },
      survey,
      [],
    );

  const uploads = { from: "/srv/shop/up", to: "directories/up" };
  assert.equal(plan({}).copies, [{ from: "/docker/v", to: "volumes/v" }, uploads]);
  assert.match(plan({}).warnings.join(), "no data were found for /anonymous");
  assert.throws(() => plan({ directory: undefined }), /where \.\/up is/);
  assert.throws(
    () => plan({ volumes: [{ ...volume, Options: { type: "nfs", device: ":/v" } }] }),
    /not in a local directory/,
  );

  const live = on("m1", `${dataset}/volumes/v`);
  assert.equal(
    plan({}, { ...surveyOf(live), dataset: { machine: live.machine, directory: dataset, isUsed: true } })
      .copies,
    [uploads],
  );
});

test("an import warns of stopped containers that Docker starts again", () => {
  const Labels = { "com.docker.compose.project": "shop", "com.docker.compose.oneoff": "False" };
  const containers = ["always", "unless-stopped"].map((Restart, index) => ({
    Name: `/shop-web-${index}`,
    Running: false,
    Restart,
    Labels,
    Mounts: [],
  }));

  const origin = { machine: "m1", directory: undefined, containers, volumes: [] };
  assert.match(planImport(apply(""), origin, surveyOf(), []).warnings.join(), /--restart=no shop-web-0$/);
});

test("a SQLite database that is mounted without its journal is refused, and other files are not", () => {
  const isRefused = (volumes: string, files: Record<string, string>, ...found: Found[]): boolean =>
    convert(
      { "compose.yaml": web(`volumes: [${volumes}]`), ...files },
      {},
      {},
      { survey: surveyOf(...found) },
    ).reports.some((report) => /^error .*SQLite database/.test(report));

  const database = "SQLite format 3\0";
  assert.ok(isRefused("./app.db:/data/app.db", { "app.db": "" }));
  assert.ok(isRefused("./store:/data/app.sqlite", { store: "" }));
  assert.ok(isRefused("./store:/data/store", { store: database }));
  assert.ok(
    isRefused(
      "./store:/data/store",
      { store: "" },
      on("m1", `${dataset}/directories/store`, { holds: "sqlite" }),
    ),
  );
  assert.ok(isRefused("/srv/store:/data/store", {}, on("m1", "/srv/store", { holds: "sqlite" })));
  assert.ok(isRefused("/srv/app.db:/data/app.db", {}));

  assert.not(isRefused("./app.db:/data/app.db:ro", { "app.db": database }));
  assert.not(isRefused("./data:/data, ./app.db:/data/app.db", { "app.db": database }));
  assert.not(isRefused("./bolt.db:/bolt.db", { "bolt.db": "other" }));
  assert.not(
    isRefused(
      "./bolt.db:/bolt.db",
      { "bolt.db": "" },
      on("m1", `${dataset}/directories/bolt.db`, { holds: "bytes" }),
    ),
  );
  assert.not(isRefused("./acme.json:/acme.json", { "acme.json": "" }));
});

test("files on several machines need a choice, but empty directories and a network file system do not", () => {
  const both = (more: Partial<Found>): StorageSurvey => surveyOf(on("m1", "/a", more), on("m2", "/a"));
  assert.match(
    apply("/a:/a", "", both({})).reports.join(),
    /error .*\/a on m1, \/a on m2; choose one with x-flotilla/,
  );
  assert.equal(pin(apply("/a:/a", "", both({ holds: "directories" }))), ["m2"]);

  const shared = apply(
    "/a:/a",
    "",
    surveyOf(...["m1", "m2"].map((id) => on(id, "/a", { state: "network" }))),
  );
  assert.equal([shared.reports, pin(shared)], [[], []]);
  assert.match(shared.text("shop-web.container"), "kind=shared");
});

test("a volume that would start empty is refused if it is external, or if Docker has it", () => {
  const reports = (volume: string, ...found: Found[]): string =>
    apply("v:/v", `volumes: { v: ${volume} }`, surveyOf(...found)).reports.join();

  assert.match(reports("{ external: true }"), /^missing .*replace external with name: v$/);
  assert.is(reports("{ name: v }"), "");
  assert.is(reports("{ external: true }", on("m1", `${dataset}/volumes/v`)), "");
  assert.match(reports("{}", on("m2", "/var/lib/docker/volumes/shop_v/_data")), /^missing .*data import/);
});

test.run();
