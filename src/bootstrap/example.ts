/** A cluster.toml with every key, as `flotillactl bootstrap --example` prints it. */
export const exampleClusterFile = `# A cluster for \`flotillactl bootstrap cluster.toml\`. Keys behind a # show their default.
name = "harbour"

# Members speak with each other on this TCP port, and serve flotillactl on the next one (7401).
# member_port = 7400

[ssh]
# user = "root"               # another user needs \`sudo -n\`: NOPASSWD in sudoers
# port = 22
# identity = "~/.ssh/id_ed25519"    # otherwise the agent of SSH_AUTH_SOCK, then ~/.ssh/id_ed25519, id_ecdsa, id_rsa

# What clients may cost a member. With http_port it also answers in the clear on 127.0.0.1: without a token only reads.
# [api]
# rate = 500                  # requests a second of one client over TCP
# connections = 1000
# http_port = 7402            # default: none

# How long a machine that nobody reaches goes on with its stateful units, and how long those may take to stop.
# [lease]
# ttl_ms = 2400
# grace_ms = 500
# failover_delay = "30s"      # FailoverDelay= of units that do not set it; default: 30s with Data=, otherwise 0

# Members answer DNS for what runs (app-redis.flotilla), and machines that run systemd-resolved are pointed at them.
# [dns]
# port = 53
# zone = "flotilla"
# rate = 1000        # queries a second of one client
# resolved = true    # false: leave the resolvers of machines alone

# Members POST JSON here after a failover, data loss, a failed backup, loss of quorum and other problems. Default: none.
# [webhook]
# url = "https://alerts.example.org/flotilla"
# headers = { Authorization = "Bearer ..." }

# One to five members, an odd number: three outlive the loss of any one. A member needs an IP address; Node comes with it.
[[machine]]
address = "192.0.2.11"
name = "m1"                   # otherwise the address
member = true

[[machine]]
address = "192.0.2.12"
name = "m2"
member = true

[[machine]]
address = "192.0.2.13"
name = "m3"
member = true
metadata = { disk = "ssd", rack = "2" }    # what units ask for with MachineMetadata=

# A machine that only runs units needs nothing but systemd and sshd.
[[machine]]
address = "worker.example.org"
user = "ops"
port = 2222
# Without it, known_hosts is asked, then you are.
# host_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI..."
# Your word that its clock runs at most so far from true time, in parts per million, when no time daemon says so.
# clock_ppm = 500
# What switches it off when no member hears it any more, so that nobody has to wait for the end of its lease: a ClusterLabs
# fence agent (Debian: fence-agents) or a command, installed on every member. Secrets come from files, and are shown nowhere.
# fence = { agent = "fence_ipmilan", set = { ip = "192.0.2.241", username = "ops" }, secret = { password = "@ipmi.password" } }
# ... or { command = "/usr/local/sbin/pdu $1 7" }: $1 is off, on or status; it ends with 0, and with 2 when the status is off.
# ... and delay_ms = 5000 in either: how long a suspect machine may still come back by itself (default: 0).
`;
