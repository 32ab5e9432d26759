import * as assert from "uvu/assert";
import { serviceOf, unitOfGenerated } from "../../../src/features/containers/options.ts";
import { workspaceSuite } from "../../cli/workspace.ts";

const test = workspaceSuite("the volumes of Quadlet files");
const volume = (...lines: string[]) => ({ "app/data.volume": ["[Volume]", ...lines, ""].join("\n") });

test.before.each((context) => {
  const generate = ({ name, text }) => {
    const made = `${text.replace("[", "[X-")}[Service]\nExecStart=/usr/bin/podman volume create --ignore systemd-data\n`;
    return { source: name, ...unitOfGenerated(name, { name: serviceOf(name), text: made }, "/generated") };
  };

  const { machineRequests, leader } = context.cluster;
  const machine = { id: "m1", address: "m1" };
  machineRequests.quadlet = async (_, files) => ({ machine, units: files.map(generate), messages: [] });

  context.device = null;
  leader.controllers.get("m1").link.readVolumeDevice = async () => null;
  leader.controllers.get("m2").link.readVolumeDevice = async () => context.device;
});

test("a change is refused or reported while a machine has the volume", async (context) => {
  const { write, run, units } = context;
  write(volume("Device=/srv/a"));
  assert.not.match(await run(0, "apply app"), "keeps its former");

  context.device = "/srv/a";
  write(volume("Device=/srv/a", "Options=ro"));
  assert.match(await run(0, "apply app"), /Warning: .*keeps its former settings/);

  write(volume("Device=/srv/b"));
  assert.match(await run(1, "apply app"), /keeps its former device.*podman volume rm systemd-data/s);
  assert.match(units.get("data-volume.service").text, "/srv/a");

  await run(0, "destroy data-volume");
  assert.match(await run(0, "apply app"), /Warning: .*keeps its former device/);

  context.device = null;
  write(volume("Device=/srv/c"));
  assert.not.match(await run(0, "apply app"), "keeps its former");
});

test("the generated name takes no other unit's place", async ({ write, run }) => {
  write({ ...volume(), "data-volume.service": "[Service]\nExecStart=/bin/sleep 9\n" });
  await run(0, "start data-volume.service");
  assert.match(await run(1, "apply app"), "already called data-volume.service");
  assert.match(await run(1, "start --replace app/data.volume"), "already called data-volume.service");

  write({ "app/data-volume.container": "[Container]\nImage=a\n" });
  assert.match(await run(1, "apply app"), "data-volume.service is defined twice");
});

test("an image from a .build file is refused as such", async ({ write, run }) => {
  write({ "web.container": "[Container]\nImage=web.build\n", "web.build": "[Build]\n" });
  assert.match(await run(1, "start web.container"), ".build files are not supported");
});

test.run();
