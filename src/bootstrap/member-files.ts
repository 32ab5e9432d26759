import { createHash } from "node:crypto";
import { stringify } from "smol-toml";
import { fleetSocket, LOCAL_SOCKET } from "../api/client/endpoint.ts";
import type { MachineFile } from "../lease/machine-files.ts";
import type { Credentials } from "../raft/peer.ts";
import type { ClusterFile, ListedMachine } from "./cluster-file.ts";

export const releases = "/opt/flotilla";
export const configuration = "/etc/flotilla";
export const sshKeyFile = `${configuration}/ssh_key`;
export const memberCertificateFile = `${configuration}/member.crt`;
/** The Node that bootstrap installs if the machine has none, or an old one. It is outside PATH, so that other programs do not use it. */
export const ownNodeIn = (prefix: string): string => `${prefix}/libexec/flotilla/node`;
/** Shell that sets $prefix, the place for commands and Node: /opt if /usr is read-only, as on Flatcar. */
export const findPrefix = "prefix=/usr/local; [ -w $prefix/bin ] || prefix=/opt";
export const dataDirectory = "/var/lib/flotilla";
export const unitFile = "/etc/systemd/system/flotillad.service";

/** All files of a member, except its SSH key, which never leaves the member. */
export function memberFiles(
  member: ListedMachine,
  file: ClusterFile,
  own: {
    readonly cluster: string;
    readonly credentials: Credentials;
    readonly clockPpm: number;
    readonly node: string;
  },
): MachineFile[] {
  const { ca, cert, key } = own.credentials;
  const config = {
    name: member.name,
    cluster: own.cluster,
    clock_ppm: own.clockPpm,
    data_dir: dataDirectory,
    ssh_key: sshKeyFile,
    listen: { host: member.address, port: file.memberPort },
    ...(Object.keys(file.api).length > 0 ? { api: file.api } : {}),
    ...(file.dns ? { dns: dnsOf(member, file.dns) } : {}),
    ...(file.webhook ? { webhook: { ...file.webhook, label: file.name } } : {}),
    tls: {
      ca: `${configuration}/ca.crt`,
      cert: memberCertificateFile,
      key: `${configuration}/member.key`,
    },
  };
  return [
    {
      path: `${configuration}/flotillad.toml`,
      text: `${written}${stringify(config)}\n`,
      // The URL and the headers of a webhook are credentials.
      ...(file.webhook ? { mode: 0o600 } : {}),
    },
    { path: `${configuration}/ca.crt`, text: ca },
    { path: memberCertificateFile, text: cert },
    { path: `${configuration}/member.key`, text: key, mode: 0o600 },
    { path: unitFile, text: flotilladUnit(own.node) },
  ];
}

/** Each member answers only on its own address, because the machine's resolver often uses the others. */
const dnsOf = ({ address }: ListedMachine, { port, ...settings }: NonNullable<ClusterFile["dns"]>) => ({
  listen: `${address.includes(":") ? `[${address}]` : address}:${port}`,
  ...settings,
});

export const hashOfText = (text: string): string => createHash("sha256").update(text).digest("hex");

const written = "# Written by flotillactl bootstrap, which overwrites what is changed here.\n";

/**
 * systemd restarts flotillad after exit status 0 (it was told to end) and 1 (its disk failed). It does so at once, so that exclusive
 * units survive a crash of all members: their lease is 3 s, and an election takes 1 s. There is no restart after 78: this version cannot
 * read its data, or it is no member any more.
 */
const flotilladUnit = (node: string): string => `${written}[Unit]
Description=Flotilla cluster member
Wants=network-online.target
After=network-online.target time-sync.target
StartLimitIntervalSec=0

[Service]
Type=notify
NotifyAccess=all
# Where fleetctl looks for its cluster, unless a fleetd is there.
ExecStartPre=-+/bin/sh -c '[ -S ${fleetSocket} ] || ln -sfn ${LOCAL_SOCKET} ${fleetSocket}'
ExecStart=${node} ${releases}/current/dist/flotillad.js
SyslogIdentifier=flotillad
Restart=always
RestartPreventExitStatus=78
RestartSec=300ms
TimeoutStopSec=10
RuntimeDirectory=flotillad
StateDirectory=flotilla
StateDirectoryMode=0700
LimitNOFILE=65536
OOMScoreAdjust=-500
# Leases and elections come before whatever else the machine does, such as starting a thousand units.
Nice=-18
CPUWeight=10000
MemoryMax=1G
LimitCORE=0
# It holds keys to every machine. Open is what it needs: the network, name servers' port 53, and memory that Node's compiler writes.
NoNewPrivileges=yes
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
UMask=0077
PrivateTmp=yes
PrivateDevices=yes
ProtectSystem=strict
ProtectHome=yes
ProtectHostname=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes

[Install]
WantedBy=multi-user.target
`;
