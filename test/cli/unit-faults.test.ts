import { existsSync, readdirSync, readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { proposeRequest } from "../../src/core/leader/requests/requests.ts";
import { submitUnits } from "../../src/core/leader/requests/submit.ts";
import { isFault } from "../../src/core/unit/parse-context.ts";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { workspaceSuite } from "./workspace.ts";

const test = workspaceSuite("lines that would not do what they say");
const service = (more = "") => `[Service]\nExecStart=/bin/app\n${more}\n`;
const withSecret = service("EnvironmentFile=%t/flotilla-files/%n/a.env\n[X-Flotilla]\nSecret=a.env");

const faultsIn = (text, name = "a.service") =>
  parseUnit(name, text)
    .warnings.filter(isFault)
    .map(({ at, message }) => `${at}: ${message}`)
    .join("\n");

test("each is a fault, with its line and its remedy", () => {
  for (const [lines, expected] of [
    ["Data=/a", /:3: Data= is ignored in \[Service\]: move it to \[X-Flotilla\]$/],
    ["[X-Fleet]\nData=/a", /^a.service:4: Data= is ignored in \[X-Fleet\]: move it to \[X-Flotilla\]$/],
    ["[X-Fleet]\nAfter=b.service", /move it to \[Unit\] or \[X-Flotilla\]/],
    ["[Unit]\nMachineOf=b.service", /move it to \[X-Fleet\]/],
    ["[Install]\nGlobal=true", /move it to \[X-Fleet\]/],
    ["[X-Fleet]\nMachinOf=b.service", /did you mean MachineOf=/],
    ["[X-Fleet]\nMachineMetadata=disk", /expected key=value/],
    ["[X-Fleet]\nGlobal=y", /use Global=true/],
    ...[
      "X-Flotila",
      "Flotilla",
      "x-flotilla",
      "X_Flotilla",
      "X-Glotilla",
      "X-Flottila",
      "X-Flotilla-Data",
    ].map((name) => [`[${name}]\nData=/a`, /:3: .* is ignored: .*\[X-Flotilla\]/]),
    ["[X-Flotilla]\nExclusive=yes\nExclusive=no", /:5: .* replaces the one on line 4/],
    ["[X-Flotilla]\nData=/a\nDataStandby=yes\nDataBackup=/srv/%H", /:6: .*specifier/],
    ["[Unit]\nRequires=docker", /"docker" is not a unit name/],
    ["ExecStop=/bin/a \\\n  -b \\ \n  --port=8080", /:4: white space after the backslash/],
    ["ExecStop=/bin/a \\\t\r\n  B=2", /:3: white space after the backslash/],
  ]) {
    assert.match(faultsIn(service(lines)), expected, lines);
  }

  assert.throws(() => faultsIn(service("Environment=A=1 \\ \n  B=2")), /white space after the backslash/);
});

test("correct files have none", () => {
  for (const lines of [
    "[Unit]\nAfter=b.service\nConflicts=c.service\nOnFailure=d.service",
    "[X-Container]\nSecret=a\nVolume=a:/a\n[X-Backup]\nData=/a",
    "[X-Feed]\nUrl=a\n[X-Fluent]\nTag=a\n[X-FleetLock]\nGroup=a\n[X-Flatpak]\nFile=a",
    "[X-Fleet]\nMachineMetadata=\nGlobal=\nFrobnicate=yes",
    "[X-Flotilla]\nExclusive=yes\nExclusive=yes\nData=/srv/my data\nDataStandby=yes",
    "ExecStop=/bin/a \\\\ \n# C:\\ \nExecReload=/bin/a \\\n  # b \\ \n  c",
  ]) {
    assert.is(faultsIn(service(lines)), "", lines);
  }

  const directory = "/lib/systemd/system";
  const packaged = existsSync(directory) ? readdirSync(directory, { withFileTypes: true }) : [];
  for (const { name } of packaged.filter((one) => one.isFile())) {
    assert.is(faultsIn(readFileSync(`${directory}/${name}`, "utf8"), name), "");
  }
});

test("every command refuses a new definition with one", async ({ write, run, units }) => {
  write({ "d/a.service": service("[X-Fleet]\nData=/a"), "d/flotilla.toml": "" });
  for (const command of ["apply d", "submit d/a.service", "start d/a.service"]) {
    assert.match(await run(1, command), "d/a.service:4: Data= is ignored");
  }

  assert.is(units.size, 0);
});

test("a stored unit with one is kept and scaled, but not changed", async ({ cluster, write, run, units }) => {
  const text = service("[X-Flotila]\nMaxPerMachine=1");
  await submitUnits(
    cluster.leader,
    [{ name: "w@.service", text }],
    { desired: undefined, replace: false },
    (command) => proposeRequest(cluster.leader, command, "stored"),
  );

  write({ "d/w@.service": text, "d/flotilla.toml": "" });
  assert.match(await run(0, "apply d"), "Warning: d/w@.service:3: [X-Flotila] is ignored");
  await run(0, "submit w@1.service");
  assert.is(units.get("w@1.service").text, text);

  write({ "d/w@.service": text.replace("app", "other") });
  await run(1, "apply d");
  assert.is(units.get("w@.service").text, text);
});

test("a line of a secret that systemd would drop is refused, and not shown", async ({
  write,
  run,
  units,
}) => {
  write({ "d/a.service": withSecret, "d/a.env": "A=1\n", "d/flotilla.toml": 'submit = ["*"]' });
  await run(0, "apply d");

  // The hash of the unit stays the same, so only the leader notices the second change.
  write({ "d/a.env": "A=1\nexport B=hunter2\n" });
  for (const command of ["apply d", "submit --replace d/a.service"]) {
    const output = await run(1, command);
    assert.match(output, /Error: .*a.env:2: .*"export"/);
    assert.not.match(output, "hunter2");
  }

  assert.is(units.get("a.service").files[0].text, "A=1\n");
});

test("a byte-order mark is removed only where it would drop a variable", async ({ write, run, units }) => {
  for (const [text, stored] of [
    ["\uFEFFA=1\r\n", "A=1\r\n"],
    ["\uFEFF# note\nA=1\n", "\uFEFF# note\nA=1\n"],
  ]) {
    write({ "d/a.service": withSecret, "d/a.env": text });
    assert.not.match(await run(0, "submit --replace d/a.service"), "Warning");
    assert.is(units.get("a.service").files[0].text, stored);
  }
});

test.run();
