import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { bundlesOf } from "../../../../src/features/artifacts/options.ts";
import { wantedImageOf, withoutPin, withPin } from "../../../../src/features/containers/decisions/pin.ts";
import { generated, hashOf } from "../generated.ts";

const [id, layer] = [hashOf("1"), hashOf("2")];

test("names in a registry and local names are pinned", () => {
  const names = ["redis", "a/b:1.2", "localhost/shop", "r.test:5000/a/b:c", `r.test/a:1@sha256:${id}`];
  for (const name of names) assert.is(wantedImageOf(generated(name))?.reference, name);
  assert.is(wantedImageOf(generated("a", "Image=b\nPull=missing", "b"))?.reference, "b");
  assert.is(wantedImageOf(generated("a", "PodmanArgs=--platform linux/arm64"))?.platform, "linux/arm64");
});

test("a container that gets its image in a way of its own is left alone", () => {
  const names = [
    "web.image",
    "docker-archive:/a.tar",
    "dir:a",
    `\${ARTIFACT}`,
    "a:%i",
    id,
    `sha256:${id}`,
    "-a",
  ];

  for (const name of names) assert.is(wantedImageOf(generated(name)), undefined, name);
  for (const line of [
    "Pull=never",
    "Pull=newer",
    "AutoUpdate=registry",
    "PodmanArgs=--pull=always",
    "PodmanArgs=--authfile /a",
    "GlobalArgs=--root /a",
    "[Service]\nUser=web",
    "[Service]\nEnvironment=REGISTRY_AUTH_FILE=/a",
  ]) {
    assert.is(wantedImageOf(generated("a", line)), undefined, line);
  }

  assert.is(wantedImageOf(parseUnit("a.service", "[Service]\nExecStart=podman run a\n")), undefined);
});

test("only the image is replaced, although an option and the command have the same text", () => {
  const unit = generated(
    "redis",
    'Exec=redis "a redis b" redis',
    '--name redis redis redis "a redis b" redis',
  );

  const image = { reference: "redis", id, layers: [layer, layer] };
  const pinned = parseUnit(unit.name, withPin(unit.text, image), unit.name, unit.attachments);
  assert.match(pinned.text, `-d --name redis --pull=never sha256:${id} redis "a redis b" redis\n`);
  assert.equal(pinned.flotilla.image, image);
  assert.equal(bundlesOf(pinned)[0]?.parts, [layer, layer]);
  assert.equal([pinned.warnings, pinned.setup, pinned.outsiders], [[], unit.setup, []]);
  assert.is(wantedImageOf(pinned), undefined);
});

test("a pin that could name another path is refused", () => {
  for (const value of ["a", "a sha256:../x", `-a sha256:${id}`, `a sha256:${id} ${layer}`]) {
    assert.throws(() => parseUnit("a.service", `[X-Flotilla]\nPinnedImage=${value}\n`), /invalid value/);
  }
});

test("a Compose volume is filled from the pinned image, after that has been loaded", () => {
  const fill = "ExecStartPre=/bin/sh /a/shop.prepare.sh volume /b --image=redis /c";
  const text = withPin(generated("redis", `[Service]\n${fill}`).text, {
    reference: "redis",
    id,
    layers: [layer],
  });
  assert.match(text, ` load\n${fill.replace("redis", `sha256:${id}`)}\n`);
  assert.is(text.match(/ load\n/g)?.length, 1);
});

test("a pin can be removed again, from every line that names the image", () => {
  const fill = "ExecStartPre=/bin/sh /shop.prepare.sh volume --image=r.test/web /a\n";
  const { name, text, attachments } = generated("r.test/web", `[Service]\n${fill}${fill}`);
  const pinned = withPin(text, { reference: "r.test/web", id: hashOf("1"), layers: [] });
  assert.is(withoutPin(parseUnit(name, pinned, name, attachments)), text);
});

test.run();
