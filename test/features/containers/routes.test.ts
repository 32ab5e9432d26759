import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateOn } from "../../../src/features/containers/routes.ts";
import { FlotillaError } from "../../../src/util/error.ts";

const hintFor = (status, generate) =>
  generateOn([{ id: "m1", address: "192.0.2.1", status }], [], generate).catch(({ hint }) => hint);

const failing = (code) => () => Promise.reject(new FlotillaError(code, "it failed"));

test("only a machine that has answered leads to the advice to install podman", async () => {
  assert.match(await hintFor("up", async () => undefined), "install podman");
  assert.match(await hintFor("up", failing("podman-too-old")), "install podman");
  assert.match(await hintFor("up", failing("timeout")), "try again");
  assert.match(await hintFor("suspect", async () => undefined), "try again");
});

test.run();
