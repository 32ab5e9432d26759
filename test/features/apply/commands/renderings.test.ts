import { chmodSync } from "node:fs";
import * as assert from "uvu/assert";
import { recordRenderings } from "../../../../src/features/apply/commands/renderings.ts";
import { renderingRoutes } from "../../../../src/features/apply/routes/renderings.ts";
import { filesIn } from "../../../../src/features/containers/commands/compose-files.ts";
import { digestProject } from "../../../../src/features/containers/commands/compose-inputs.ts";
import { convertProject } from "../../../../src/features/containers/decisions/compose/convert.ts";
import { placeholderScript } from "../../../../src/features/containers/scripts/compose.ts";
import { renderingRevisions } from "../../../../src/template/revisions.ts";
import { renderArgument } from "../../../../src/template/settings.ts";
import { workspaceSuite } from "../../../cli/workspace.ts";
import { fakeRegistry } from "./registry.ts";

const test = workspaceSuite("rendered units");
const note = "keeps its definition from an earlier release";

/** Deploys a shipped template as a version would that renders one more line. */
async function deployOtherRendering(context, template: string, set) {
  const { name, text: present, inputs } = await renderArgument(template, set);
  const text = present.replace("[Service]\n", "[Service]\nNice=3\n");
  context.write({ [name]: text });
  await context.run(0, `submit ${name}`);

  const client = {
    call: async (resource, request) => (await context.cluster.ask(...resource.split(" "), request)).json,
  };

  await recordRenderings(client, [{ unit: { name, text }, inputs }]);
  return { name, text, present };
}

const instances = (count: number, command = "/bin/web") => ({
  "d/flotilla.toml": `start = ["web@{1..${count}}"]\n[[render]]\ntemplate = "instance@.service"\nset = { name = "web", command = "${command}", spread = false }`,
});

const webSettings = { name: "web", command: "/bin/web", spread: "false" };

test("another version's rendering stays, also in new instances, until --rerender", async (context) => {
  const { run, write, units } = context;
  const { name, text, present } = await deployOtherRendering(context, "instance@.service", webSettings);
  await run(0, "start web@1");
  const running = structuredClone(units.get("web@1.service"));

  write(instances(2));
  assert.match(await run(0, "apply d"), `web@1.service ${note}`);
  assert.equal(units.get("web@1.service"), running);
  assert.equal([units.get(name).text, units.get("web@2.service").text], [text, text]);
  await run(0, "apply d --dry-run");

  await run(0, "apply d --rerender");
  assert.is(units.get("web@1.service").text, present);
  assert.not.match(await run(0, "apply d"), note);
});

for (const [change, files] of [
  ["value", instances(1, "/bin/other")],
  ["drop-in", { ...instances(1), "d/web@.service.d/a.conf": "[Service]\nUser=a\n" }],
]) {
  test(`a changed ${change} installs the present rendering`, async (context) => {
    const { name } = await deployOtherRendering(context, "instance@.service", webSettings);
    context.write(files);
    assert.not.match(await context.run(0, "apply d"), note);
    assert.not.match(context.units.get(name).text, "Nice=3");
  });
}

test("start accepts another version's rendering, but no edit of it", async (context) => {
  const { run, write, units } = context;
  write({ "cache.password": "of-the-test" });

  const { name, text, present } = await deployOtherRendering(context, "redis.service", ["name=cache"]);
  assert.match(await run(0, "submit redis.service.njk --set name=cache"), note);
  assert.match(await run(1, "submit redis.service.njk --set name=cache --set port=1"), "differs");

  write({ [name]: text.replace("Nice=3", "Nice=4") });
  await run(0, `submit --replace ${name}`);
  await run(1, "submit redis.service.njk --set name=cache");

  await run(0, "submit --replace redis.service.njk --set name=cache");
  assert.is(units.get(name).text, present);
  assert.is(context.cluster.replica.state.renderings.get(name).length, 2);
});

test("every input of a template changes its digest, and so does its revision", async ({ write, place }) => {
  const digests = [];
  for (const [body, values] of [
    ["{{ a }}", "a: 2"],
    ["{{ a }} b", "a: 2"],
    ["{{ a }}", "a: 2.0"],
    ["{{ a }}", "a: '2'"],
    ["{{ a }}", "a: '{{ b }}'\nb: 1"],
    ["{{ a }}", "a: '{{ b }}'\nb: 2"],
    ["{{ a }}", "a: !unsafe '{{ b }}'\nb: 2"],
  ]) {
    write({ "a.service.j2": `[Service]\nExecStart=/bin/a ${body}\n`, "v.yml": values });
    digests.push((await renderArgument(place("a.service.j2"), [], place("v.yml"))).inputs);
  }

  digests.push((await renderArgument("backup.timer", [])).inputs);
  digests.push(
    await withRaisedRevision("backup.timer", async () => (await renderArgument("backup.timer", [])).inputs),
  );
  assert.is(new Set(digests).size, digests.length);
});

async function withRaisedRevision(key: string, work) {
  const before = renderingRevisions[key];
  renderingRevisions[key] = (before ?? 0) + 1;
  try {
    return await work();
  } finally {
    renderingRevisions[key] = before;
  }
}

const project = {
  "shop/compose.yaml":
    "services:\n  web: { image: web, environment: [A=$A], restart: $RESTART, volumes: ['./a.conf:/a.conf:ro'] }\n",
  "shop/.env": "A=sesame\nRESTART=always\n",
  "shop/a.conf": "a\n",
};

/** Deploys the project while the generator adds a line, as another version of the conversion would. */
async function deployOtherConversion({ cluster, write, run }) {
  const registry = fakeRegistry(cluster);
  const { quadlet } = cluster.machineRequests;
  cluster.machineRequests.quadlet = async (...args) => {
    const answer = await quadlet(...args);
    return {
      ...answer,
      units: answer.units.map((one) => ({ ...one, text: `${one.text}[Service]\nNice=3\n` })),
    };
  };

  write(project);
  await run(0, "apply shop");
  cluster.machineRequests.quadlet = quadlet;
  return registry;
}

test("another version's conversion stays until --rerender", async (context) => {
  const { run, units } = context;
  await deployOtherConversion(context);
  const before = structuredClone(units);
  assert.match(await run(0, "apply shop"), `shop-web.service ${note}`);
  assert.equal(units, before);

  await run(0, "apply shop --rerender");
  assert.not.match(units.get("shop-web.service").text, "Nice=3");
});

for (const [what, change] of Object.entries({
  secret: ({ write }) => write({ "shop/.env": "A=other\nRESTART=always\n" }),
  file: ({ write }) => write({ "shop/a.conf": "b\n" }),
  image: (_, registry) => registry.version++,
})) {
  test(`a changed ${what} installs the present conversion`, async (context) => {
    change(context, await deployOtherConversion(context));
    await context.run(0, "apply shop --pull");
    assert.not.match(context.units.get("shop-web.service").text, "Nice=3");
  });
}

test("every input of a project changes its digest, but not its place or the rest of the cluster", async ({
  write,
  place,
}) => {
  const digest = (more = {}, cluster = {}, directory = "shop") => {
    const files = { ...filesIn(place(directory), () => {}), environment: {}, ...more };
    const conversion = convertProject(
      "compose.yaml",
      { ...files, members: new Map(), ...cluster },
      placeholderScript(),
    );
    return digestProject("compose.yaml", files, conversion);
  };

  const withData = {
    ...project,
    "shop/compose.override.yaml": "services: { db: { image: db, volumes: [/data] } }",
  };
  for (const [path, text] of Object.entries(withData)) write({ [path]: text, [`copy/${path}`]: text });

  const digests = [digest()];
  const deployed = new Map([["other.service", "[Unit]\n"]]);
  assert.is(digest({ environment: { UNUSED: "1" } }, { deployed }, "copy/shop"), digests[0]);

  digests.push(
    digest({ environment: { RESTART: "no" } }),
    digest({ imageVolumes: new Map([["shop-web", ["/cache"]]]) }),
    digest({}, { prefersSync: true }),
    await withRaisedRevision("compose", digest),
  );

  chmodSync(place("shop/a.conf"), 0o600);
  digests.push(digest());
  assert.is(new Set(digests).size, digests.length);
});

test("a reader can neither see the digest of a project nor have a guess confirmed", async (context) => {
  await deployOtherConversion(context);
  const renderings = [...context.cluster.replica.state.renderings].map(([name, [digest]]) => ({
    name,
    digest,
  }));
  const { handle } = renderingRoutes.find(({ path }) => path.endsWith("/check"));
  const leading = { leader: context.cluster.leader, consensus: { confirmLeadership: async () => {} } };
  const recorded = async (role) => (await handle({ leading, body: { renderings }, role })).recorded;

  assert.equal([(await recorded("operate")).length, await recorded("read")], [3, []]);
  for (const { digest } of renderings) assert.not.match(JSON.stringify([...context.units]), digest);
});

test("a value that cannot be expanded creates and changes no unit", async ({ run, write, units }) => {
  const apply = (status: number, values: string) => {
    write({
      "d/a.service.j2": "[Service]\nExecStart=/bin/a {{ v }} {{ n }}\n",
      "d/v.yml": values,
      "d/flotilla.toml": '[[render]]\ntemplate = "a.service.j2"\nvalues = "v.yml"',
    });

    return run(status, "apply d");
  };

  assert.match(await apply(1, "v: '{{ vault_password }}'\nn: 1"), "vault_password has no value");
  assert.is(units.size, 0);

  await apply(0, "v: !unsafe 'x{#9#}z'\nn: 1");
  assert.match(await apply(1, "v: '{{ n }}{{ typo }}'\nn: 1"), "typo has no value");
  assert.match(units.get("a.service").text, "x{#9#}z 1");
});

test("a shipped template's refusal names the user's line", async ({ run, write }) => {
  write({
    "d/flotilla.toml":
      '\n[[render]]\ntemplate = "backup.service"\nset = { directory = "/a", follow = "copy.key" }',
  });
  assert.match(await run(1, "apply d"), /Error: d\/flotilla.toml\S*.* follow=copy.key is not supported/);
});

test("quotes keep the path of a command together", async ({ run }) => {
  const render = (command) => run(0, "render instance@.service --set name=x --set", `command=${command}`);
  assert.match(await render("/opt/app/run serve"), "ExecStart=/opt/app/run serve");
  assert.not.match(await render("/bin/sh scripts/run"), "Warning");

  const quoted = await render('"/opt/my app/run"');
  assert.match(quoted, 'ExecStart="/opt/my app/run"');
  assert.not.match(quoted, "Warning");
});

test("apply renders only the .j2 files that flotilla.toml names", async ({ units, run, write }) => {
  write({
    "d/sub/a.service.j2": "[Service]\nExecStart=/bin/a {{ n }}\n",
    "d/b.service.j2": "{{ for_another_tool }}",
    "d/v.yml": "n: 5",
    "d/flotilla.toml": 'submit = ["a.service"]\n[[render]]\ntemplate = "sub/a.service.j2"\nvalues = "v.yml"',
  });

  await run(0, "apply d");
  assert.equal(
    [...units.values()].map(({ text }) => text),
    ["[Service]\nExecStart=/bin/a 5\n"],
  );
});

test("an empty line that cuts a continuation is a change, not a comment", async ({ cluster, run, write }) => {
  const unit = (gap) => `[Service]\nExecStart=/bin/ssh -o \\\n${gap}Compression=yes host\n`;
  await cluster.start({ "a.service": unit("\n") });

  const { generation } = cluster.replica.state.units.get("a.service");
  write({ "d/a.service": unit("") });
  assert.not.match(await run(0, "apply d"), "only comments");
  assert.is.not(cluster.replica.state.units.get("a.service").generation, generation);
});

test.run();
