import "../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Local, localRoutes } from "../../../src/api/routes/local.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { routes as leaders } from "../leader-routes.ts";

const routes = [...leaders, ...localRoutes({ clock: systemClock } as Local, leaders)];

/** Who may ask what: one line a route, so that a change of it is seen. */
const table = `
read     GET    /v1/units
operate  POST   /v1/units
operate  POST   /v1/desired
operate  POST   /v1/restart
operate  POST   /v1/destroy
operate  POST   /v1/move
operate  POST   /v1/packaged-units
operate  POST   /v1/hand-back
operate  POST   /v1/hand-back/check
operate  POST   /v1/status
operate  GET    /v1/journal
operate  GET    /v1/logs
operate  GET    /v1/units/:name/check
read     GET    /v1/usage
read     GET    /v1/memory-reserve
admin    POST   /v1/memory-reserve
operate  POST   /v1/quadlet
operate  POST   /v1/images
operate  POST   /v1/platforms
read     GET    /v1/pull-policy
admin    POST   /v1/pull-policy
read     GET    /v1/default-storage
admin    POST   /v1/default-storage
operate  POST   /v1/restore-points
operate  POST   /v1/restore-points/rollback
operate  POST   /v1/projects/:name/storage
read     POST   /v1/units/check
read     POST   /v1/dry-run
operate  POST   /v1/applies
operate  POST   /v1/applies/:id/renew
operate  POST   /v1/applies/:id/keep
operate  POST   /v1/applies/:id/restore
operate  DELETE /v1/applies/:id
operate  POST   /v1/renderings
read     POST   /v1/renderings/check
operate  GET    /v1/drift
operate  POST   /v1/drift
read     GET    /v1/placements
read     GET    /v1/groups
read     GET    /v1/volumes
admin    POST   /v1/volumes/:name/release
read     GET    /v1/units/:name/history
read     GET    /v1/units/:name/revisions
operate  POST   /v1/rollback
read     GET    /v1/rollouts
operate  POST   /v1/rollouts
operate  DELETE /v1/rollouts/:name
operate  POST   /v1/artifacts
operate  POST   /v1/artifacts/:hash
operate  GET    /v1/artifacts/:hash
read     GET    /v1/units/:name/why
read     GET    /v1/machines
admin    POST   /v1/machines/probe
admin    POST   /v1/machines
admin    POST   /v1/machines/:id/network
admin    POST   /v1/machines/:id/adopt
operate  POST   /v1/machines/:id/drain
admin    POST   /v1/machines/:id/fence
admin    POST   /v1/machines/:id/test-fence
admin    POST   /v1/machines/:id/confirm-dead
admin    DELETE /v1/machines/:id
read     GET    /v1/rebalance
read     GET    /v1/reboots
operate  GET    /v1/reboots/plan
operate  POST   /v1/reboots
operate  DELETE /v1/reboots
reboot   POST   /v1/pre-reboot
reboot   POST   /v1/steady-state
read     GET    /v1/ready
operate  POST   /v1/backups
operate  POST   /v1/backups/into
operate  POST   /v1/repairs
operate  POST   /v1/repairs/end
operate  GET    /v1/units/:name/saved-path
operate  GET    /v1/datasets
operate  POST   /v1/datasets/:name/accept-loss
operate  POST   /v1/datasets/:name/import
operate  POST   /v1/datasets/:name/upgrade
admin    POST   /v1/datasets/:name/delete-directory
admin    DELETE /v1/datasets/:name
read     GET    /v1/max-data-loss
admin    POST   /v1/max-data-loss
read     GET    /v1/pool-interval
admin    POST   /v1/pool-interval
read     GET    /v1/transfer-rate
admin    POST   /v1/transfer-rate
operate  POST   /v1/replica-sets/:name/switchover
read     GET    /v1/members
admin    POST   /v1/members
admin    POST   /v1/members/:id/lead
admin    DELETE /v1/members/:id
read     GET    /v1/lease
admin    POST   /v1/lease
read     GET    /v1/events
read     GET    /v1/maintenance
admin    POST   /v1/maintenance
admin    DELETE /v1/maintenance
admin    GET    /v1/snapshot
read     GET    /v1/restore
admin    GET    /v1/tokens
admin    POST   /v1/tokens
admin    DELETE /v1/tokens/:name
read     GET    /fleet/v1/units
read     GET    /fleet/v1/units/:unitName
operate  PUT    /fleet/v1/units/:unitName
operate  DELETE /fleet/v1/units/:unitName
read     GET    /fleet/v1/state
read     GET    /fleet/v1/state/:unitName
read     GET    /fleet/v1/machines
operate  PATCH  /fleet/v1/machines
read     GET    /fleet/v1/discovery
read     GET    /v1/version
read     GET    /v1/peers
read     GET    /v1/events/stream
read     GET    /v1/watch
read     GET    /metrics
read     GET    /v1/openapi.json
read     GET    /v1/docs
read     GET    /
read     GET    /page.css
read     GET    /page.js
`;

test("every route has the role that it needs", () => {
  // fleet's API has two names.
  const once = routes.filter(({ path }) => !path.startsWith("/v1-alpha/"));
  assert.is(routes.length - once.length, 9);

  const lines = once.map(({ role, method, path }) => `${role.padEnd(8)} ${method.padEnd(6)} ${path}`);
  assert.equal(lines.sort(), table.trim().split("\n").sort());
});

test("no two routes are the same", () => {
  const shapes = routes.map(({ method, path }) => `${method} ${path.replaceAll(/:[a-z]+/g, ":")}`);
  assert.is(new Set(shapes).size, shapes.length);
});

test.run();
