import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { maskArguments, maskSecrets } from "../../../src/core/unit/secrets.ts";

test("variables on a command line are masked in every spelling", () => {
  assert.is(
    maskArguments(`run -e A=x --env "B=x x" "--env=C=x x" --env=D=x\\x20x --env \\\n E=x`),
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

test("so are the attached form of -e, and options that are named as passwords or tokens", () => {
  for (const [line, masked] of [
    [`run -eA=x -e"B=x x" "-eC=x x" image`, "run -eA=*** -eB=*** -eC=*** image"],
    [
      "redis --requirepass x --masterauth 'x x' --port 1",
      "redis --requirepass *** --masterauth *** --port 1",
    ],
    [
      `a --password=x "--db.root-password=x x" -pass x b`,
      "a --password=*** --db.root-password=*** -pass *** b",
    ],
    [`curl -H "Authorization: Bearer a.b-c" url`, `curl -H "Authorization: Bearer ***" url`],
    ["wget --header='authorization:Basic eDp5==' url", "wget --header='authorization:Basic ***' url"],
    [`a "--API_TOKEN" "x" --client-secret \\\n x`, `a "--API_TOKEN" *** --client-secret \\\n ***`],
  ]) {
    assert.is(maskSecrets(line), masked);
  }

  const harmless =
    "a --password-file /p --no-password db --password --port 1 --bypass x --secret db,type=env";
  assert.is(maskSecrets(harmless), harmless);
});

test("other flags stay", () => {
  const line = "sh -e script; sed -e 's/a=b/c/'; run --env HOME --env-file=a=b --re-e a=b";
  assert.is(maskSecrets(line), line);
});

test("every line keeps its number, on which a diff relies", async () => {
  const piece = fc.constantFrom(
    "Environment=",
    "SetCredential=",
    "--env ",
    "-e",
    "--token",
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

  await fc.assert(
    fc.property(
      fc.array(piece, { maxLength: 30, size: "max" }),
      (pieces) => count(maskSecrets(pieces.join(""))) === count(pieces.join("")),
    ),
    { numRuns: 2_000 },
  );
});

test.run();
