import { test } from "uvu";
import * as assert from "uvu/assert";
import { missingDependenciesOf } from "../../../../src/features/containers/commands/compose-project.ts";

const states = {
  running: { desired: "launched", observed: [{ active: "active", sub: "running" }] },
  completed: { desired: "launched", observed: [{ active: "active", sub: "exited" }] },
  failed: { desired: "launched", observed: [{ active: "failed", sub: "failed" }] },
  stopped: { desired: "loaded", observed: [{ active: "inactive", sub: "dead" }] },
};

const service = (name, state, ...after) => ({
  name: `${name}.service`,
  description: "",
  compose: { project: name.split("-")[0], service: name.split("-")[1] },
  text: `[X-Flotilla]\n${after.map((one) => `After=${one}.service\n`).join("")}`,
  ...states[state],
});

async function startedWith(state) {
  const units = [
    service("shop-web", state, "shop-api", "shop-job", "shop-mail", "other-db"),
    service("shop-api", "running", "shop-db"),
    service("shop-job", "completed"),
    service("shop-db", "failed"),
    service("shop-mail", "stopped"),
    service("shop-admin", "stopped"),
    service("other-db", "stopped"),
  ];

  const found = await missingDependenciesOf({ units: async () => ({ units }) }, units.slice(0, 1));
  return found.map(({ compose }) => compose.service).join(" ");
}

test("a service starts with its dependencies in the project that are down, also indirect ones", async () => {
  assert.is(await startedWith("stopped"), "web db mail");
  assert.is(await startedWith("failed"), "web db mail");
});

test("a dependency that need only have been started is started if it was stopped, but not if it has failed", async () => {
  const web = service("shop-web", "stopped", "shop-db", "shop-mail");
  web.text += "[Unit]\nX-ComposeAfterStart=shop-db.service\nX-ComposeAfterStart=shop-mail.service\n";

  const units = [web, service("shop-db", "failed"), service("shop-mail", "stopped")];
  const found = await missingDependenciesOf({ units: async () => ({ units }) }, [web]);
  assert.is(found.map(({ compose }) => compose.service).join(" "), "web mail");
});

test("the start of a service that runs or has completed starts no other", async () => {
  assert.equal([await startedWith("running"), await startedWith("completed")], ["", ""]);
});

test.run();
