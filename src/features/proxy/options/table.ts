import type { FlotillaOption } from "../../../core/unit/fleet-option-table.ts";

/** The options of `[X-Flotilla]` that deliver an application and route clients to it. */
export const releaseOptionTable: readonly FlotillaOption[] = [
  {
    name: "Artifact",
    value: "PATH|URL [sha256:CHECKSUM]",
    repeat: "replaces",
    example: "Artifact=dist/app.tar.gz, or Artifact=https://example.org/app sha256:CHECKSUM",
    format: 10,
    meaning:
      "A program or tar archive that the cluster copies to every eligible machine before the unit changes. PATH is relative to " +
      `the unit file, and a URL requires the checksum. In the options of systemd, \${ARTIFACT} is replaced by the path of the ` +
      "file, or of the directory with the unpacked archive.",
  },
  {
    name: "Upstream",
    value: "VARIABLE=UNIT[:PORT_NAME]...",
    repeat: { per: "variable" },
    example: "Upstream=WEB=web@.service:http",
    format: 10,
    meaning:
      "For a proxy: sets VARIABLE in the environment file %t/flotilla-files/%n.upstreams to the addresses (HOST:PORT, separated " +
      "by spaces) at which UNIT, or the instances of that template, are healthy. PORT_NAME selects among their Port= options; " +
      "the default is the first. The cluster writes the file before the proxy starts, and reloads the proxy after each change. " +
      "If no instance is healthy, the running instances are listed. An instance that is down stays listed only while it is " +
      "being restarted and no other runs.",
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
  },
  {
    name: "Proxy",
    value: "shared|private",
    repeat: "replaces",
    example: "Proxy=shared",
    format: 11,
    meaning:
      "Set by the template caddy.service. The cluster writes parts of a Caddyfile to variables named CADDY_* in the environment " +
      "file of Upstream=: the proxy's own routes, redirections to TLS, an error for unknown hosts and, with shared, the Route= options of all services.",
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
    repeat: "replaces",
    example: "ProxyCertificate=site.pem",
    format: 11,
    meaning:
      "With Proxy=: a secret PEM file with the proxy's certificate chain and key. The cluster refuses a certificate that has " +
      "expired or lacks one of the proxy's hosts, and reports its coming expiry.",
  },
  {
    name: "AddressHook",
    value: "FILE",
    repeat: "replaces",
    example: "AddressHook=move-ip.sh",
    format: 10,
    isForPlacement: true,
    meaning:
      "With Address=: a script in the unit file's directory that tells the hosting provider to route the address to this " +
      "machine. It runs as root with the address as its argument, before the unit starts, and has 60 s to succeed. It is " +
      "stored as a secret, so it may contain an API token.",
  },
];
