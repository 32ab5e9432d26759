import { standardLease } from "../core/lease/tolerance.ts";
import { leaseSettings } from "./lease.ts";

/** A cluster.toml with every key, as `flotillactl bootstrap --example` prints it. */
export const exampleClusterFile = `# Cluster file for \`flotillactl bootstrap cluster.toml\`. Commented-out keys show the default unless noted otherwise.
# Relative paths are relative to this file.
name = "harbour"

# TCP port for traffic between members. The API listens on the next port (7401).
# member_port = 7400

# Packages that bootstrap installs on every machine, with apt-get or dnf. Their services are left disabled. Default: none.
# packages = ["postgresql", "caddy"]

# A btrfs pool for Data= on every machine, which gives atomic snapshots and fast failover. To grow it, raise the size. Default: none.
# pool = { size = "20G" }     # a preallocated file in /var/lib; or an empty disk or partition: { device = "/dev/sdb" }

# How often changed data in the pool are copied to their standby, from 1s to 1min, unless a service sets DataInterval=. A deployed
# service adopts it with its next change. Default: every minute, whether or not the data have changed.
# pool_interval = "10s"

# How much a failover from a copy or a backup may lose without asking, unless a service sets MaxDataLoss=. With "0", or without the
# key, such a service waits for its failed machine. "infinity" accepts any loss. Default: none.
# max_data_loss = "5min"

# The bandwidth of each replication or backup of a running service with Data=. On a slow link, half of its speed leaves room for the
# services' own traffic. To remove a limit, write "unlimited", which is the default.
# transfer_rate = "10Mbit"

# The part of each machine's memory that Memory= cannot reserve, for the system and Flotilla. Placed units stay. Default: "0".
# memory_reserve = "320M"

# true: every machine runs earlyoom, which kills the largest process before a lack of memory stalls the others. Default: false.
# earlyoom = true

# Bootstrap connects the machines with WireGuard, over UDP port member_port of each public_address. Each address is then in this
# subnet. Only a new cluster can get a mesh. See docs/guides/mesh.md. Default: none.
# mesh = "10.77.0.0/16"

# true: the mesh admits each machine only from its public_address, so that a booted copy cannot take its place. false: the mesh
# follows a machine, or its copy, to any address and port. Default: true; an existing mesh without the filter needs the key.
# mesh_filter = true

# true: only these machines can read or send traffic on their network, so DataStandby=sync does not use WireGuard.
# private_network = false

# "sync": a new Compose project without x-flotilla.standby gets a synchronous volume. Deployed projects keep their storage.
# storage = "snapshots"

# "always": apply follows the moved tag of an image. "missing": it keeps the image until the name changes, or until apply --pull.
# pull_policy = "always"
${leaseSettings(standardLease).join("\n")}

[ssh]
# user = "root"               # any other user needs passwordless sudo (NOPASSWD in sudoers)
# port = 22
# identity = "~/.ssh/id_ed25519"    # default: the keys that your ssh uses
# jump = "ops@gate.example.org:22"  # reach the machines through this host, which may be a Host of ~/.ssh/config; default: none

# API limits per member. http_port also serves plain HTTP on 127.0.0.1, where requests without a token are read-only.
# [api]
# rate = 500                  # requests per second for each TCP client
# connections = 1000
# http_port = 7402            # default: none

# This table overrides the lease above. A new cluster with neither gets the short lease shown here, and a warning.
# [lease]
# ttl_ms = 2400
# grace_ms = 500
# failover_delay = "30s"      # FailoverDelay= of units that do not set it; default: up to 30s with Data= (unless DataStandby=sync), otherwise 0

# Members serve DNS names for running units (app-redis.flotilla). systemd-resolved on each machine is configured to use them.
# [dns]
# port = 53
# zone = "flotilla"
# rate = 1000        # queries per second for each client
# resolved = true    # false: do not configure systemd-resolved on the machines

# Members POST a JSON notification to this URL after a failover, data loss, a failed backup, loss of quorum and other problems. Default: none.
# [webhook]
# url = "https://alerts.example.org/flotilla"
# headers = { Authorization = "Bearer ..." }

# Automatic failover needs three or five members. A member needs an IP address. Bootstrap installs Node if necessary.
[[machine]]
address = "192.0.2.11"
name = "m1"                   # default: the address
member = true

[[machine]]
address = "192.0.2.12"        # where the other machines reach it
# public_address = "m2.example.org"    # where you reach its sshd and API; default: the address
# ssh_host = "m2"             # the Host of ~/.ssh/config with your keys for it; default: the address at which you reach it
name = "m2"
member = true

[[machine]]
address = "192.0.2.13"
name = "m3"
member = true
metadata = { disk = "ssd", rack = "2" }    # matched by MachineMetadata= in units
# witness = false             # true: a member that only votes, with no units and no pool

# A worker only runs units, and needs only systemd and sshd.
[[machine]]
address = "worker.example.org"
user = "ops"
port = 2222
# Packages for this machine only. Default: none.
# packages = ["nfs-common"]
# The pool of this machine. Default: the pool above.
# pool = { device = "/dev/disk/by-id/virtio-data" }
# The expected SSH host key. Default: the key in --known-hosts-file or ~/.ssh/known_hosts; if there is none, bootstrap
# asks you to confirm the key, and saves it in the state directory.
# host_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI..."
# Maximum clock drift in parts per million. Default: derived from the machine's time daemon.
# clock_ppm = 500
# A fencing device powers off an unreachable machine, so that failover need not wait for its lease to expire. Use a ClusterLabs
# fence agent (Debian: fence-agents) or a command, installed on every member. Secrets are read from files and never displayed.
# fence = { agent = "fence_ipmilan", set = { ip = "192.0.2.241", username = "ops" }, secret = { password = "@ipmi.password" } }
# ... or { command = "/usr/local/sbin/pdu $1 7" }: $1 is off, on or status. Exit with 0 on success, or 2 if the status is off.
# Both forms accept delay_ms = 5000: how long to wait for a suspect machine to recover before fencing it (default: 0).
# The device also waits out a network failure that the lease tolerates, up to 5 s.
`;
