import type { FlotillaOption } from "./fleet-option-table.ts";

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
      "If no instance is healthy, the running instances are listed, or else all.",
  },
  {
    name: "AddressHook",
    value: "FILE",
    repeat: "replaces",
    example: "AddressHook=move-ip.sh",
    format: 10,
    isForPlacement: true,
    meaning:
      "With Address=: a shell script in the unit file's directory that tells the hosting provider to route the address to this " +
      "machine. It runs as root with the address as its argument, before the unit starts, and has 60 s to succeed. It is " +
      "stored as a secret, so it may contain an API token.",
  },
];
