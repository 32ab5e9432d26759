import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitWith } from "../../../src/core/unit/unit.ts";
import {
  parseGenerated,
  quadletsNamedIn,
  serviceOf,
  unitOfGenerated,
} from "../../../src/features/containers/options.ts";

// What podman's generator prints with --dryrun, as published by people who ran it (podman 4.6 and 5.x).
const directory = "/run/flotilla-quadlet.abc123";

const output = `---data-volume.service---
[Unit]
SourcePath=${directory}/data.volume
RequiresMountsFor=%t/containers

[X-Volume]
VolumeName=data

[Service]
ExecStart=/usr/bin/podman volume create --ignore data
Type=oneshot
RemainAfterExit=yes
SyslogIdentifier=%N

---web.service---
[Unit]
Wants=network-online.target
After=network-online.target
Description=SCA Tool Container
SourcePath=${directory}/web.container
RequiresMountsFor=%t/containers
Requires=data-volume.service
After=data-volume.service

[X-Container]
Image=registry.example.org/web:1
Volume=data.volume:/data

[X-Fleet]
MachineMetadata=disk=ssd

[X-Flotilla]
Exclusive=yes

[Service]
Restart=on-failure
Environment=PODMAN_SYSTEMD_UNIT=%n
KillMode=mixed
ExecStop=/usr/bin/podman rm -v -f -i --cidfile=%t/%N.cid
ExecStopPost=-/usr/bin/podman rm -v -f -i --cidfile=%t/%N.cid
Delegate=yes
Type=notify
NotifyAccess=all
SyslogIdentifier=%N
ExecStart=/usr/bin/podman run --name=systemd-web --cidfile=%t/%N.cid --replace --rm --cgroups=split --sdnotify=conmon -d -v data:/data registry.example.org/web:1

[Install]
WantedBy=default.target

`;

test("a generated service has its source as a file, and no [Install]; its constraints are those of the source", () => {
  const [volume, web] = parseGenerated(output);
  assert.equal([volume?.name, web?.name], ["data-volume.service", "web.service"]);

  const unit = unitOfGenerated("web.container", web!, directory);
  assert.not.match(unit.text, /\[Install\]|WantedBy|flotilla-quadlet/);
  assert.match(unit.text, "SourcePath=%t/flotilla-files/%n/web.container\n");

  const source = { kind: "file" as const, name: "web.container", text: "[Container]\nImage=x\n" };
  const parsed = parseUnitWith("web.service", unit.text, [source]);
  assert.equal(parsed.requires, ["data-volume.service"]);
  assert.equal(parsed.fleet.metadata, [{ key: "disk", value: "ssd" }]);
  assert.is(parsed.flotilla.exclusive, true);
  assert.equal(
    parsed.attachments.map(({ name }) => name),
    ["web.container"],
  );
  assert.equal(parsed.outsiders, [], "with --cgroups=split nothing escapes");
  assert.equal(parsed.warnings, []);
});

test("what depends on where the file lay is refused", () => {
  const text = `[Service]\nExecStart=/usr/bin/podman run -v ${directory}/conf:/conf x\n`;
  const make = () => unitOfGenerated("web.container", { name: "web.service", text }, directory);
  assert.throws(make, ({ code, message, hint }) => {
    assert.equal([code, message], ["quadlet-relative", "the Quadlet file uses the relative path ./conf"]);
    return hint.includes("File=NAME");
  });
});

test("the names of services, and of what a file refers to", () => {
  assert.equal(
    ["web.container", "data.volume", "app.network", "base.image", "web@.container", "data@1.volume"].map(
      serviceOf,
    ),
    [
      "web.service",
      "data-volume.service",
      "app-network.service",
      "base-image.service",
      "web@.service",
      "data-volume@1.service",
    ],
  );

  const text =
    "[Container]\nImage=base.image\nVolume=data.volume:/data\nVolume=/srv/x.volume:/y\nNetwork=app.network:ip=10.0.0.2\n";
  assert.equal(quadletsNamedIn(text), ["base.image", "data.volume", "app.network"]);
});

test.run();
