import { test } from "uvu";
import * as assert from "uvu/assert";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { savedPathOf } from "../../../src/features/repairs/decisions/saved-path.ts";
import { testCluster } from "../../core/cluster/state.ts";

const cluster = testCluster("a");
const mounts = String.raw`-v /d/%N:/data:ro -v /etc/x:/data/x "--volume=/d/a\x20b:/a b" --mount type=bind,dst=/m,src=/d/m`;
const service = "[Service]\nExecStart=/bin/true\n";

cluster.submit(
  {
    "shop.service": service,
    "plain.service": service,
    "web.service": `[Unit]\nRequires=shop.service\n[X-Container]\n[Service]\nExecStart=/bin/podman run ${mounts} image\n`,
  },
  "launched",
);

cluster.state.newestData.set("shop.service", { paths: { directory: "/d" } });

cluster.state.newestData.set("gone.service", {
  paths: { directory: "/pool", mounts: ["/var/lib/private/a", "/b"] },
});

const view = createView(cluster.state, parseUnit);

function find(name: string, path: string): string {
  const { dataset, directory, rest } = savedPathOf(view, `${name}.service`, path);
  return `${dataset} ${directory}|${rest}`;
}

test("the paths of a container lead through its volumes", () => {
  assert.is(find("web", "/data/f"), "shop.service /d|/web/f");
  assert.is(find("web", "/a b"), "shop.service /d|/a b");
  assert.is(find("web", "/m/f"), "shop.service /d|/m/f");
  assert.is(find("web", "/"), "shop.service /d|");

  for (const path of ["/data/x/f", "/database", "/d"]) {
    assert.throws(() => find("web", path), /not part of the saved data/);
  }
});

test("another service has the paths of its machine, even after it was destroyed", () => {
  assert.is(find("gone", "/var/lib/a/f"), "gone.service /var/lib/private/a|/f");
  assert.is(find("gone", "/"), "gone.service |");
  assert.throws(() => find("plain", "/"), /has no saved data/);
});

test.run();
