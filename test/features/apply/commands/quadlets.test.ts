import * as assert from "uvu/assert";
import { isQuadlet, serviceOf, unitOfGenerated } from "../../../../src/features/containers/options.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";

const test = workspaceSuite("Quadlet files in a directory");

/** Like the generator of Podman 4.9, it assumes the default name for a volume whose file it does not have. */
function generate({ name, text }, files) {
  const volumeOf = (file) =>
    /^VolumeName=(.*)/m.exec(files.find((one) => one.name === file)?.text ?? "")?.[1] ??
    `systemd-${file.replace(".volume", "")}`;

  if (name.endsWith(".volume")) {
    return `${text.replace("[Volume]", "[X-Volume]")}[Service]\nExecStart=/usr/bin/podman volume create --ignore ${volumeOf(name)}\n`;
  }

  const volumes = text.match(/[\w-]+\.volume/g) ?? [];
  const mounts = [...text.matchAll(/^(Volume|Mount)=(.*)/gm)].map(
    ([, key, value]) => `${key === "Volume" ? "-v" : "--mount"} ${value.replace(/[\w-]+\.volume/, volumeOf)}`,
  );

  return `${text.replace("[Container]", "[X-Container]")}[Unit]
SourcePath=/generated/${name}
${volumes.map((file) => `Wants=${serviceOf(file)}\n`).join("")}[Service]
ExecStart=/usr/bin/podman run ${mounts.join(" ")} app
`;
}

test.before.each((context) => {
  context.requests = [];
  context.cluster.machineRequests.inspectPaths = async () => [];
  context.cluster.machineRequests.quadlet = async (_, files) => {
    context.requests.push(files.map(({ name }) => name));

    const units = files
      .filter(({ name }) => isQuadlet(name))
      .map((file) => ({
        source: file.name,
        ...unitOfGenerated(
          file.name,
          { name: serviceOf(file.name), text: generate(file, files) },
          "/generated",
        ),
      }));

    return { machine: { id: "m1", address: "m1" }, units, messages: [] };
  };
});

const container = (...lines) => `[Container]\n${lines.map((line) => `${line}\n`).join("")}`;
const numbered = (count, fileOf) => Object.fromEntries(Array.from({ length: count }, (_, i) => fileOf(i)));

const site = {
  "site/storage/data.volume": "[Volume]\nVolumeName=shopdata\n",
  "site/apps/db.container": container("Volume=data.volume:/data"),
  "site/flotilla.toml": 'submit = ["*"]',
};

test("a name resolves in the whole directory, however many files it has", async ({ write, run, units }) => {
  write(site);
  await run(0, "apply site");
  const { text } = units.get("db.service");
  assert.match(text, "-v shopdata:/data");

  write(numbered(70, (i) => [`site/apps/web${i}.container`, container()]));
  assert.not.match(await run(0, "apply site"), "Warning");
  assert.is(units.get("db.service").text, text);
  assert.is(units.size, 72);
});

test("drop-ins count towards the size of a request, and an instance goes with its template", async ({
  write,
  run,
  requests,
}) => {
  write({
    ...numbered(16, (i) => [`site/b${i}.container`, container()]),
    ...numbered(80, (i) => [`site/b${i % 16}.container.d/${i}.conf`, container()]),
    "site/a/web@1.container": container(),
    "site/web@.container": container(),
    "site/web@.container.d/user.conf": container("User=1000"),
  });

  await run(7, "apply site --dry-run");
  assert.ok(
    requests.find((names) => names.includes("web@1.container")).includes("web@.container.d/user.conf"),
  );
});

test("a container keeps its volume if the .volume file is out of sight", async ({
  write,
  remove,
  run,
  units,
}) => {
  write(site);
  await run(0, "apply site");
  const refusal = "db.service has the volume shopdata at /data, and would get systemd-data instead";

  assert.match(await run(1, "submit --replace site/apps/db.container"), refusal);
  remove("site/storage");
  assert.match(await run(1, "apply site"), refusal);
  assert.match(units.get("db.service").text, "-v shopdata:/data");
});

for (const choice of ["systemd-data", "shopdata"]) {
  test(`a container that got the default name from an earlier release can choose ${choice}`, async ({
    write,
    run,
    units,
  }) => {
    write(site);
    await run(0, "submit site/storage/data.volume");
    await run(0, "submit site/apps/db.container");
    assert.match(units.get("db.service").text, "-v systemd-data:/data");

    assert.match(
      await run(1, "apply site"),
      "replace data.volume by systemd-data to keep the data, or by shopdata",
    );
    write({ "site/apps/db.container": container(`Volume=${choice}:/data`) });

    const output = await run(0, "apply site");
    assert.is(output.includes("stay in systemd-data"), choice === "shopdata");
    assert.match(units.get("db.service").text, `-v ${choice}:/data`);
  });
}

test("a volume that the user exchanges draws a warning", async ({ write, run }) => {
  write({ ...site, "site/storage/data.volume": "[Volume]\n" });
  await run(0, "apply site");

  const steps = [
    ["storage/data.volume", "[Volume]\nVolumeName=a\n", "systemd-data", "a"],
    ["apps/db.container", container("Volume=b:/data:ro"), "a", "b"],
    ["apps/db.container", container("Mount=type=volume,source=c,destination=/data"), "b", "c"],
    ["apps/db.container", container("Volume=/srv/db:/data"), "c", "/srv/db"],
  ];

  for (const [path, text, former, next] of steps) {
    write({ [`site/${path}`]: text });
    assert.match(
      await run(0, "apply site"),
      `Warning: db.service has the volume ${former} at /data, and would get ${next} instead`,
    );
  }
});

test("another directory does not replace the service of a volume in use", async ({ write, run, units }) => {
  write({ ...site, "other/data-volume.service": "[Service]\nExecStart=/bin/app\n" });
  await run(0, "apply site");

  assert.match(await run(1, "apply other"), "data-volume.service belongs to a .volume file");
  assert.match(units.get("data-volume.service").text, "volume create");
});

test("drop-ins for a whole type are refused, until each unit has them", async ({ write, run }) => {
  write({
    "site/flotilla.toml": 'submit = ["*"]',
    "site/apps/web.container": container(),
    "site/container.d/10.conf": container("User=1000"),
    "site/jobs/job.service": "[Service]\nExecStart=/bin/app\n",
    "site/jobs/service.d/10.conf": "[Service]\nUser=nobody\n",
    "site/jobs/conf.d/10.conf": "listen 80;\n",
    "site/jobs/target.d/10.conf": "listen 80;\n",
  });

  const named = (output) => output.match(/\S+(?=: drop-ins .* are not applied)/g).sort();
  assert.equal(named(await run(1, "submit site/jobs/job.service")), ["site/jobs/service.d/10.conf"]);
  assert.equal(named(await run(1, "apply site")), [
    "site/container.d/10.conf",
    "site/jobs/service.d/10.conf",
  ]);

  write({
    "site/apps/web.container.d/10.conf": container("User=1000"),
    "site/jobs/job.service.d/10.conf": "[Service]\nUser=nobody\n",
  });
  assert.not.match(await run(0, "apply site"), "drop-ins");
});

test("templates of Quadlet files are converted, and find each other", async ({ write, run, units }) => {
  write({
    "site/db.container.j2": container("Volume=data.volume:{{ path }}"),
    "site/storage/data.volume.njk": "[Volume]\nVolumeName={{ name | default('shopdata') }}\n",
    "site/flotilla.toml":
      'submit = ["*"]\n[[render]]\ntemplate = "db.container.j2"\nset = { path = "/data" }',
    "other/web.container.j2": container("Volume=cache:{{ path }}"),
  });

  await run(0, "apply site");
  assert.match(units.get("db.service").text, "-v shopdata:/data");
  await run(0, "apply site --dry-run");

  await run(0, "submit other/web.container.j2 --set path=/cache");
  assert.match(units.get("web.service").text, "-v cache:/cache");
});

test("a warning names the line of the Quadlet file", async ({ write, run }) => {
  write({ "site/a.container": container("User=1000", "Pull=newer", "Volume=/data") });
  assert.match(await run(7, "apply site --dry-run"), /site\/a.container:4: .* is lost at every start/);
});

test.run();
