import { test } from "uvu";
import * as assert from "uvu/assert";
import { createWatchers } from "../../../src/core/leader/watchers.ts";

test("names that come and go are forgotten some day, and count as changed then", async () => {
  const watchers = createWatchers(2);
  watchers.touch(["app.service"]);

  const [revision, stamp] = [watchers.revision(), watchers.stamp("app.service")];
  for (let job = 0; job < 150_000; job++) watchers.touch([`job-${job}.service`]);
  await watchers.changed(["app.service"], revision, new AbortController().signal);
  assert.ok(watchers.stamp("app.service") > stamp);

  const now = watchers.revision();
  let isWoken = false;
  void watchers.changed(["app.service"], now, new AbortController().signal).then(() => (isWoken = true));
  await Promise.resolve();
  assert.not.ok(isWoken);
});

test.run();
