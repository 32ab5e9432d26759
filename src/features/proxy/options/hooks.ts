import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { type FlotillaOption, impliedFile, namesBefore } from "../../../core/unit/option.ts";
import {
  type ProxyOptions,
  type Route,
  readProxy,
  readRoutes,
  readUpstreams,
  type Upstream,
} from "./route.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    readonly upstreams: readonly Upstream[];
    /** The host names and paths under which the proxies serve it. */
    readonly routes: readonly Route[];
    readonly proxy: ProxyOptions | undefined;
  }
}

const options: readonly FlotillaOption[] = [
  {
    name: "Upstream",
    rank: 140,
    value: "VARIABLE=UNIT[:PORT_NAME]...",
    repeat: { per: "variable", keysOf: namesBefore("=") },
    example: "Upstream=WEB=web@.service:http",
    format: 10,
    meaning:
      "For a proxy: sets VARIABLE in the environment file %t/flotilla-files/%n.upstreams to the addresses (HOST:PORT, separated " +
      "by spaces) at which UNIT, or the instances of that template, are healthy. PORT_NAME selects among their Port= options; " +
      "the default is the first. The cluster writes the file before the proxy starts, and reloads the proxy after each change. " +
      "If no instance is healthy, the running instances are listed. An instance that is down stays listed only while it is " +
      "being restarted and no other runs.",
    read: (ctx) => ({ upstreams: readUpstreams(ctx) }),
  },
  {
    name: "Route",
    value: "[http://]HOST[/PREFIX][=PORT_NAME]...",
    repeat: "adds",
    example: "Route=www.example.org, or Route=http://example.org/api=http",
    format: 11,
    meaning:
      "Has the proxies of the template caddy.service send the requests for HOST to this service. With PREFIX, only that path " +
      "and those below it are sent, and the longest prefix wins. HOST is served over TLS unless it begins with http://. " +
      "PORT_NAME selects among the Port= options; the default is the first. Only the instances of one template can share a route.",
    read: (ctx, { ports = [] }) => ({ routes: readRoutes(ctx, ports) }),
  },
  {
    name: "Proxy",
    value: "shared|private",
    example: "Proxy=shared",
    format: 11,
    meaning:
      "Set by the template caddy.service. The cluster writes parts of a Caddyfile to variables named CADDY_* in the environment " +
      "file of Upstream=: the proxy's own routes, redirections to TLS, an error for unknown hosts and, with shared, the Route= options of all services.",
    read(ctx) {
      const proxy = readProxy(ctx);
      return { proxy, files: impliedFile(proxy?.certificate, "secret") };
    },
  },
  {
    name: "ProxyRoute",
    value: "HOST=UNIT[:PORT_NAME]...",
    repeat: "adds",
    example: "ProxyRoute=www.example.org=web@.service",
    format: 11,
    meaning:
      "With Proxy=: a route that the proxy's own configuration contains. No other service can declare its host.",
  },
  {
    name: "ProxyCertificate",
    value: "FILE",
    example: "ProxyCertificate=site.pem",
    format: 11,
    meaning:
      "With Proxy=: a secret PEM file with the proxy's certificate chain and key. The cluster refuses a certificate that has " +
      "expired or lacks one of the proxy's hosts, and reports its coming expiry.",
  },
];

export const hooks: OptionHooks = { options };
