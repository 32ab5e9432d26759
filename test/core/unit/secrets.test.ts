import fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { maskEnvironmentFlags, maskSecrets } from "../../../src/core/unit/secrets.ts";

test("variables on a command line are masked in every spelling", () => {
  assert.is(
    maskEnvironmentFlags(`run -e A=x --env "B=x x" "--env=C=x x" --env=D=x\\x20x --env \\\n E=x`),
    "run -e A=*** --env B=*** --env=C=*** --env=D=*** --env \\\n E=***",
  );
});

test("so are names that only a container accepts, and the spellings of a shell's command", () => {
  assert.is(
    maskSecrets(
      `run --env db.root-password=x --env "KEY_%i=x x" -e="A=x x" -e \\"B=x x\\" -e C=\\"x x\\" image`,
    ),
    "run --env db.root-password=*** --env KEY_%i=*** -e=A=*** -e B=*** -e C=*** image",
  );
});

test("other flags stay", () => {
  const line = "sh -e script; sed -e 's/a=b/c/'; run --env HOME --env-file=a=b --re-e a=b";
  assert.is(maskSecrets(line), line);
});

test("every line keeps its number, on which a diff relies", () => {
  const piece = fc.constantFrom(
    "Environment=",
    "SetCredential=",
    "--env ",
    "A=",
    "x",
    '"',
    "'",
    "\\",
    "\n",
    "\r\n",
    "#",
    " ",
  );
  const count = (text: string) => text.split("\n").length;

  fc.assert(
    fc.property(
      fc.array(piece, { maxLength: 30, size: "max" }),
      (pieces) => count(maskSecrets(pieces.join(""))) === count(pieces.join("")),
    ),
    { numRuns: 2_000 },
  );
});

test.run();
