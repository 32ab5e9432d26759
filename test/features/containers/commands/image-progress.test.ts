import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { deliverArtifacts } from "../../../../src/features/artifacts/commands/deliver.ts";
import { withPin } from "../../../../src/features/containers/decisions/pin.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { generated, hashOf } from "../generated.ts";

test("shipping an image shows progress without a terminal", async () => {
  const { name, text, attachments } = generated("r.test/web");
  const hash = hashOf("1");
  const unit = parseUnit(
    name,
    withPin(text, { reference: "r.test/web", id: hash, layers: [] }),
    name,
    attachments,
  );

  let [output, polls] = ["", 0];

  // The copy lasts until it has been reported.
  const call = async () => ({
    artifacts:
      output === "" && polls++ < 200 ? [{ hash, pending: [{ id: "m2", address: "192.0.2.2" }] }] : [],
  });

  const { write, isTTY } = process.stderr;
  Object.assign(process.stderr, { isTTY: false, write: (line: string) => void (output += line) });

  await deliverArtifacts({ client: { call }, clock: systemClock }, [
    { name, local: { unit, source: name, files: attachments } },
  ]).finally(() => Object.assign(process.stderr, { write, isTTY }));
  assert.match(output, /^copying the image r.test\/web to .* \(\d+ s\)\n/);
});

test.run();
