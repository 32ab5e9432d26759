import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { equivalentText, inKnownOrder } from "../../../../src/features/containers/decisions/order.ts";
import { withPin } from "../../../../src/features/containers/decisions/pin.ts";
import { generated, hashOf } from "../generated.ts";

const running = (words: string, settings = "") => generated("r.test/web", settings, words);
const known = running("--hostname a --workdir /b r.test/web x y");

test("options that the generator has shuffled keep their order, also in a pinned unit", () => {
  const shuffled = running("--workdir /b --hostname a r.test/web x y");
  const pinned = withPin(known.text, { reference: "r.test/web", id: hashOf("1"), layers: [] });
  for (const unit of [known, parseUnit(known.name, pinned, known.name, known.attachments)]) {
    assert.is(inKnownOrder(shuffled, unit), known.text);
  }

  assert.is(inKnownOrder(shuffled, undefined), shuffled.text);
});

test("other settings or other words are a change", () => {
  for (const unit of [
    running("--hostname a --workdir /b r.test/web y x", "Exec=y x"),
    running("--hostname a --workdir /b --new r.test/web x y"),
  ]) {
    assert.is(inKnownOrder(unit, known), unit.text);
  }
});

test("the spelling of another generator is no change, unless the source or a value differs", () => {
  const image = { reference: "r.test/web", id: hashOf("1"), layers: [hashOf("2")], volumes: ["/a"] };
  const pinned = parseUnit(known.name, withPin(known.text, image), known.name, known.attachments);

  const compare = (words: string, files = known.attachments) =>
    equivalentText(
      {
        ...running(`${words} r.test/web x y`, "[Unit]\nWants=network-online.target"),
        source: "web.container",
      },
      files,
      pinned,
    );

  assert.is(compare('--workdir=/b "--hostname=a"'), known.text);
  assert.is(compare("--workdir=/c --hostname=a"), undefined);
  assert.is(compare("--workdir=/b --hostname=a", [{ name: "web.container", text: "other" }]), undefined);
});

test.run();
