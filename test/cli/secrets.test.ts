import "../features.ts";
import * as assert from "uvu/assert";
import { wholeProgram } from "../../src/cli/command.ts";
import { fakeGenerator } from "../features/apply/commands/generator.ts";
import { workspaceSuite } from "./workspace.ts";

// Every place where a user can write a secret gets a marker, which no command may print unasked.

const test = workspaceSuite("secrets in output");
test.before.each(fakeGenerator);

const filesWith = (secret: string) => ({
  "app/web.service": `[Service]
ExecStart=/bin/web postgres://web:${secret}@db/web -e A=${secret} "--env=B=b ${secret}" --env \\
  C=${secret}
Environment=PLAIN=${secret} "QUOTED=a ${secret}" \\
# OLD=${secret}
  NEXT='${secret} \\
  ${secret}'
Environment=PERCENT=%z${secret} SPLIT=a ${secret} DOLLAR=$${secret} ESCAPE=\\q${secret}
#Environment=FORMER=${secret}
SetCredential=key:${secret} b=${secret}
SetCredentialEncrypted=sealed: \\
  ${secret}=
EnvironmentFile=%t/flotilla-files/%n/web.env
[X-Flotilla]
Secret=web.env
MinHealthyTime=0
`,
  "app/web.env": `KEY=${secret}\n`,
  "app/web.service.d/more.conf": `[Service]\r\nEnvironment=A=${secret} \\\r\n B=${secret}\r\n`,
  "app/box.container": `[Container]\nImage=box\nEnvironment=A=${secret}\nPodmanArgs=--env "B=b ${secret}" --env=C=${secret}\n`,
  "app/nap.service.njk": "[Service]\nEnvironment=PASSWORD={{ password | quote }}\nExecStart=/bin/nap\n",
  "app/nap.json": `{"password": "${secret} 50%"}`,
  "app/flotilla.toml": '[[render]]\ntemplate = "nap.service.njk"\nvalues = "nap.json"\n',
  "shop/compose.yaml": `services:
  db: { image: db, environment: [A=${secret}], env_file: db.env, command: "db $B", secrets: [key] }
secrets: { key: { file: key } }`,
  "shop/.env": `B=${secret}`,
  "shop/db.env": `C=${secret}`,
  "shop/key": secret,
});

const leaksIn = (line: string, output: string): string[] =>
  output.split("\n").flatMap((one) => (one.includes("MARKER") ? `${line}: ${one}` : []));

test("a release and its rollback show that secrets have changed, but not their values", async ({
  write,
  run,
}) => {
  const leaks = [];
  const search = async (status: number | null, line: string) => {
    const output = await run(status, line);
    leaks.push(...leaksIn(line, output));
    return output;
  };

  const render = "render app/nap.service.njk --values app/nap.json -o out";
  for (const secret of ["MARKER1", "MARKER2"]) {
    write(filesWith(secret));
    await search(null, `${render} --diff`);
    await search(0, render);

    for (const directory of ["app", "shop"]) {
      await search(7, `apply ${directory} --dry-run --json`);
      await search(null, `diff ${directory}`);
      await search(0, `apply ${directory}`);
    }
  }

  assert.match(
    await search(null, "rollback nap --dry-run"),
    /-Environment=PASSWORD=\*\*\*\n *\+Environment=PASSWORD=\*\*\*\(changed\)/,
  );

  write(filesWith("MARKER3"));
  for (const [line, shown] of [
    ["diff app", "+Environment=PLAIN=MARKER3"],
    ["diff app --json", "+Environment=PLAIN=MARKER3"],
    ["apply app --dry-run", "+Environment=PLAIN=MARKER3"],
    ["start app/web.service", "+Environment=PLAIN=MARKER3"],
    ["history web --diff 1..2", "+Environment=PLAIN=MARKER2"],
    ["rollback web --dry-run", "+Environment=PLAIN=MARKER1"],
    [`${render} --diff`, "MARKER3 50"],
  ]) {
    const output = await run(null, `${line} --show-values`);
    assert.match(output, shown);
    assert.not.match(output, /KEY=MARKER/);
  }

  write(filesWith("MARKER2"));
  await search(0, "history web --diff 1..2");
  await search(0, "history web --contents --json");
  await search(0, "rollback web");
  await search(null, "start app/web.service");
  await search(0, "start --replace app/web.service");

  assert.equal(leaks, []);
  assert.match(await run(0, "cat web"), "PLAIN=MARKER2");
});

/** These print a unit on request, never end by themselves, or work on the machines over SSH. */
const exempt =
  /^(cat|export|render|ui|top|ssh|exec|run|cp|init|bootstrap|uninstall|machine add|cluster reboot)\b/;

test("no other command prints them", async ({ write, run }) => {
  write(filesWith("MARKER"));
  await run(0, "apply app");
  await run(0, "apply shop");

  const linesOf = (command, prefix: string): string[] => {
    const name = prefix + command.name();
    if (command.commands.length > 0) return command.commands.flatMap((sub) => linesOf(sub, `${name} `));

    const args = command.registeredArguments.filter(({ required }) => required).map(() => "web.service");
    const line = [name, ...args].join(" ");
    const hasJson = command.options.some(({ long }) => long === "--json");

    return hasJson ? [line, `${line} --json`] : [line];
  };

  const isLast = (line: string) => Number(/^(stop|unload|destroy) /.test(line));
  const lines = (await wholeProgram()).commands
    .flatMap((command) => linesOf(command, ""))
    .filter((line) => !exempt.test(line))
    .sort((a, b) => isLast(a) - isLast(b));
  assert.ok(lines.length > 60);

  const leaks = [];
  for (const line of lines) leaks.push(...leaksIn(line, await run(null, line)));
  assert.equal(leaks, []);
});

test("nor does the error for a malformed file", async ({ write, run }) => {
  const render = "render app/nap.service.njk --values";
  const cases = [
    [render, "a.json", '{"password": MARKER}'],
    [render, "a.toml", "db_password = MARKER"],
    [render, "a.yaml", 'password: "MARKER'],
    ["submit", "a.service", '[Service]\nEnvironment="KEY=first line\nMARKER"\n'],
    ["apply", "shop/compose.yaml", "services: { db: { environment: [A=MARKER }"],
  ];

  write(filesWith("MARKER"));
  const leaks = [];
  for (const [command, file, text] of cases) {
    write({ [file]: text });
    leaks.push(...leaksIn(file, await run(1, `${command} ${file.split("/")[0]}`)));
  }

  assert.equal(leaks, []);
});

test.run();
