import { test } from "uvu";
import * as assert from "uvu/assert";
import { machineSshArguments } from "../../src/cli/connection/machine-ssh.ts";
import { forLogin } from "../../src/cli/connection/routes.ts";
import { runExitHooks } from "../../src/cli/exit.ts";

test.after(runExitHooks);

const hostKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
const member = { name: "m1", address: "10.77.0.1", publicAddress: "192.0.2.11" };
const worker = { name: "m2", address: "10.77.0.2", publicAddress: "192.0.2.12" };
const endpoint = "https://192.0.2.11:7401";

const hostFor = (options, machine = worker) =>
  machineSshArguments(options, forLogin(options, [{ ...machine, hostKey }, member])[0]).at(-1);

test("a login from the outside goes to the public address that the cluster serves", () => {
  assert.is(hostFor({ endpoint }), "192.0.2.12");
  assert.is(hostFor({ endpoint, tunnel: "gateway" }), "192.0.2.12");
});

test("a saved address counts only if the cluster serves none", () => {
  const options = { endpoint, publicAddresses: { "10.77.0.2": "192.0.2.99" } };
  assert.is(hostFor(options), "192.0.2.12");
  assert.is(hostFor(options, { address: "10.77.0.2" }), "192.0.2.99");
});

test("a login from the inside stays there", () => {
  assert.is(hostFor({ endpoint: "unix:///run/flotillad/api.sock" }), "10.77.0.2");
  assert.is(hostFor({ endpoint: "https://10.77.0.1:7401" }), "10.77.0.2");
  assert.is(hostFor({ endpoint, tunnel: "ops@192.0.2.11" }), "10.77.0.2");
});

test.run();
