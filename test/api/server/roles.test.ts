import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { roles } from "../../../src/core/cluster/credentials.ts";
import { served } from "../served.ts";

/** Every route, under the callers that it admits. `stranger` has no credentials; `local` has none either, but uses http_port. */
const access = {
  "stranger local read reboot operate admin": ["GET /", "GET /page.css", "GET /page.js"],
  "local read operate admin": [
    "GET /fleet/v1/discovery",
    "GET /fleet/v1/machines",
    "GET /fleet/v1/state",
    "GET /fleet/v1/state/:unitName",
    "GET /fleet/v1/units",
    "GET /fleet/v1/units/:unitName",
    "GET /metrics",
    "GET /v1/docs",
    "GET /v1/events",
    "GET /v1/events/stream",
    "GET /v1/groups",
    "GET /v1/lease",
    "GET /v1/machines",
    "GET /v1/maintenance",
    "GET /v1/members",
    "GET /v1/openapi.json",
    "GET /v1/peers",
    "GET /v1/placements",
    "GET /v1/memory-reserve",
    "GET /v1/max-data-loss",
    "GET /v1/pool-interval",
    "GET /v1/transfer-rate",
    "GET /v1/pull-policy",
    "GET /v1/default-storage",
    "GET /v1/ready",
    "GET /v1/rebalance",
    "GET /v1/reboots",
    "GET /v1/restore",
    "GET /v1/rollouts",
    "GET /v1/units",
    "GET /v1/units/:name/history",
    "GET /v1/units/:name/revisions",
    "GET /v1/units/:name/why",
    "GET /v1/usage",
    "GET /v1/version",
    "GET /v1/volumes",
    "GET /v1/watch",
  ],
  "read operate admin": ["POST /v1/dry-run", "POST /v1/renderings/check", "POST /v1/units/check"],
  "reboot operate admin": ["POST /v1/pre-reboot", "POST /v1/steady-state"],
  "operate admin": [
    "DELETE /fleet/v1/units/:unitName",
    "DELETE /v1/reboots",
    "DELETE /v1/rollouts/:name",
    "GET /v1/artifacts/:hash",
    "GET /v1/datasets",
    "GET /v1/drift",
    "GET /v1/journal",
    "GET /v1/logs",
    "GET /v1/reboots/plan",
    "GET /v1/units/:name/check",
    "GET /v1/units/:name/saved-path",
    "PATCH /fleet/v1/machines",
    "POST /v1/artifacts",
    "POST /v1/artifacts/:hash",
    "POST /v1/backups",
    "POST /v1/backups/into",
    "POST /v1/datasets/:name/accept-loss",
    "POST /v1/datasets/:name/import",
    "POST /v1/datasets/:name/upgrade",
    "POST /v1/applies",
    "POST /v1/applies/:id/renew",
    "POST /v1/applies/:id/keep",
    "POST /v1/applies/:id/restore",
    "DELETE /v1/applies/:id",
    "POST /v1/desired",
    "POST /v1/destroy",
    "POST /v1/drift",
    "POST /v1/packaged-units",
    "POST /v1/hand-back/check",
    "POST /v1/hand-back",
    "POST /v1/renderings",
    "POST /v1/images",
    "POST /v1/machines/:id/drain",
    "POST /v1/move",
    "POST /v1/platforms",
    "POST /v1/projects/:name/storage",
    "POST /v1/quadlet",
    "POST /v1/reboots",
    "POST /v1/repairs",
    "POST /v1/repairs/end",
    "POST /v1/restart",
    "POST /v1/restore-points",
    "POST /v1/restore-points/rollback",
    "POST /v1/rollback",
    "POST /v1/rollouts",
    "POST /v1/replica-sets/:name/switchover",
    "POST /v1/status",
    "POST /v1/units",
    "PUT /fleet/v1/units/:unitName",
  ],
  admin: [
    "DELETE /v1/datasets/:name",
    "DELETE /v1/machines/:id",
    "DELETE /v1/maintenance",
    "DELETE /v1/members/:id",
    "DELETE /v1/tokens/:name",
    "GET /v1/snapshot",
    "GET /v1/tokens",
    "POST /v1/datasets/:name/delete-directory",
    "POST /v1/lease",
    "POST /v1/machines",
    "POST /v1/machines/:id/adopt",
    "POST /v1/machines/:id/confirm-dead",
    "POST /v1/machines/:id/fence",
    "POST /v1/machines/:id/network",
    "POST /v1/machines/:id/test-fence",
    "POST /v1/machines/probe",
    "POST /v1/maintenance",
    "POST /v1/members",
    "POST /v1/members/:id/lead",
    "POST /v1/memory-reserve",
    "POST /v1/max-data-loss",
    "POST /v1/pool-interval",
    "POST /v1/transfer-rate",
    "POST /v1/pull-policy",
    "POST /v1/default-storage",
    "POST /v1/tokens",
    "POST /v1/volumes/:name/release",
  ],
};

test("every route admits exactly the callers in the table", async () => {
  const cluster = await served([], { page: { html: "", css: "", js: "" } });
  const server = createServer((request, response) =>
    cluster.handle(request, response, request.headers["test-caller"] === "local" ? "loopback" : "anybody"),
  );

  const isAdmitted = async (caller, method, path) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path.replace(/:\w+/g, "x")}`, {
      method,
      headers: {
        "test-caller": caller,
        ...(roles.includes(caller) ? { authorization: `Bearer ${caller}` } : {}),
      },
      // Only the checks reach their handlers: changes lack an idempotency key or a valid body.
      body:
        method === "GET"
          ? undefined
          : path === "/v1/dry-run"
            ? '{"units":[],"requests":[]}'
            : '{"units":[{"name":"a.service","text":""}]}',
    });

    await response.body?.cancel();
    return ![401, 403].includes(response.status);
  };

  try {
    await once(server.listen(0, "127.0.0.1"), "listening");
    for (const role of roles) {
      const sha256 = createHash("sha256").update(role).digest("hex");
      cluster.replica.state.tokens.set(role, { name: role, role, sha256, createdAt: 0, expiresAt: null });
    }

    const stale = ["/v1/units?stale=1", "/v1/machines?stale=1"].map((path) => ({ method: "GET", path }));
    const found = new Set();
    for (const { method, path } of [...cluster.routes, ...stale]) {
      const admitted = [];
      for (const caller of ["stranger", "local", ...roles]) {
        if (await isAdmitted(caller, method, path)) admitted.push(caller);
      }

      found.add(
        `${method} ${path.replace("/v1-alpha", "/fleet/v1").replace("?stale=1", "")}: ${admitted.join(" ")}`,
      );
    }

    const expected = Object.entries(access).flatMap(([callers, routes]) =>
      routes.map((route) => `${route}: ${callers}`),
    );
    assert.equal(
      {
        unexpected: [...found].filter((line) => !expected.includes(line)),
        missing: expected.filter((line) => !found.has(line)),
      },
      { unexpected: [], missing: [] },
    );
  } finally {
    server.closeAllConnections();
    server.close();
    await cluster.end();
  }
});

test.run();
