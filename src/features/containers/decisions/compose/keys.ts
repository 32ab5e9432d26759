// The table of all keys of a Compose file that the conversion knows, by the mapping in which they stand. A key that is
// not listed is refused, so nothing that the user wrote is silently ignored.

/** The keys of one kind of mapping. Any other key is refused, except for extensions (`x-*`). */
export interface Keys {
  readonly supported: readonly string[];
  /** Keys that cause a warning, by its reason. */
  readonly ignored?: Readonly<Record<string, string>>;
  /** Keys that are refused with advice. */
  readonly refused?: Readonly<Record<string, string>>;
}

const words = (text: string): string[] => text.split(/\s+/);

const each = (names: string, reason: string): Record<string, string> =>
  Object.fromEntries(words(names).map((name) => [name, reason]));

const swarm = "it applies to Docker Swarm";
const unlabelled = "nothing on the machines reads these labels";

/** Every key that the conversion knows. A test compares docs/reference/compose.md with this table. */
export const keys = {
  "top level": {
    supported: words("name version include services networks volumes secrets configs x-flotilla"),
  },
  include: { supported: words("path project_directory env_file") },
  "x-flotilla": {
    supported: words(
      "backup backup_interval standby interval max_data_loss metadata machine address address_hook failover_delay paths",
    ),
  },
  service: {
    supported: words(`annotations build cap_add cap_drop cgroup command configs container_name
      cpu_period cpu_quota cpu_shares cpus cpuset depends_on deploy device_cgroup_rules
      devices dns dns_opt dns_search domainname entrypoint env_file environment expose extends extra_hosts
      gpus group_add healthcheck hostname image init ipc labels links mac_address mem_limit mem_reservation memswap_limit
      network_mode networks oom_score_adj pid pids_limit platform ports post_start pre_stop privileged profiles pull_policy read_only restart runtime scale
      secrets security_opt shm_size stdin_open stop_grace_period stop_signal sysctls tmpfs tty ulimits user
      userns_mode uts volumes volumes_from working_dir x-flotilla`),
    ignored: {
      ...each("logging attach", "output goes to the journal; see flotillactl journal"),
      ...each("mem_swappiness oom_kill_disable", "cgroup v2 has no such setting"),
      ...each("cpu_count cpu_percent credential_spec isolation", "it applies to Windows"),
      develop: "it applies to docker compose watch",
      ...each(
        "blkio_config cpu_rt_period cpu_rt_runtime storage_opt",
        "the container runs without this limit",
      ),
      external_links: "join the other project's network, and use the name of its container",
      cgroup_parent: "a container must stay in the cgroup of its unit, where fencing can stop it",
    },
    refused: {
      provider: "run the service in a container, with image",
      pre_start: "make each step a service, and wait for it with condition: service_completed_successfully",
      label_file: "list the labels under labels",
    },
  },
  "service.devices": { supported: words("source target permissions") },
  "service.x-flotilla": { supported: words("routes port replicas after") },
  "service.build": {
    supported: words(
      "context additional_contexts dockerfile dockerfile_inline args target labels network no_cache pull secrets",
    ),
    ignored: {
      ...each("cache_from cache_to", "the build uses the local cache"),
      ...each("provenance sbom", "the image gets no attestations"),
      ...each(
        "entitlements extra_hosts isolation privileged shm_size ssh ulimits",
        "if the build needs it, build the image yourself, and name it in image",
      ),
      platforms: "the image is built for the service's platform, or else for the machines",
      tags: "the image is named after the project and the service",
    },
  },
  "service.depends_on": { supported: words("condition required restart") },
  "service.deploy": {
    supported: words("mode replicas resources restart_policy update_config"),
    ignored: each("labels rollback_config endpoint_mode", swarm),
    refused: { placement: "select the project's machines with machine or metadata in x-flotilla" },
  },
  "service.deploy.restart_policy": {
    supported: words("condition max_attempts"),
    ignored: each("delay window", swarm),
  },
  "service.deploy.update_config": {
    supported: words("monitor failure_action"),
    ignored: each("parallelism delay max_failure_ratio order", swarm),
  },
  "service.deploy.resources": { supported: words("limits reservations") },
  "service.deploy.resources.limits": { supported: words("cpus memory pids") },
  "service.deploy.resources.reservations": {
    supported: words("memory devices"),
    ignored: { cpus: swarm },
    refused: { generic_resources: "select the project's machines with metadata in x-flotilla" },
  },
  "service.env_file": { supported: words("path required format") },
  "service.extends": { supported: words("service file") },
  "service.healthcheck": {
    supported: words("test interval timeout retries start_period disable"),
    ignored: { start_interval: "a starting container is checked every second" },
  },
  "service.networks": {
    supported: words("aliases ipv4_address ipv6_address mac_address"),
    ignored: {
      ...each("priority gw_priority", "Podman chooses the order of networks"),
      ...each("driver_opts interface_name link_local_ips", "Podman configures the interface"),
    },
  },
  "service.ports": {
    supported: words("target published host_ip protocol"),
    ignored: { mode: swarm, ...each("name app_protocol", "a port is named after its protocol and number") },
  },
  "service.post_start": { supported: words("command user privileged working_dir environment") },
  "service.secrets": { supported: words("source target uid gid mode") },
  "service.ulimits": { supported: words("soft hard") },
  "service.volumes": {
    supported: words("type source target read_only bind volume tmpfs"),
    ignored: { consistency: "it applies to Docker Desktop" },
  },
  "service.volumes.bind": { supported: words("create_host_path propagation selinux") },
  "service.volumes.volume": { supported: words("nocopy subpath") },
  "service.volumes.tmpfs": { supported: words("size mode") },
  network: {
    supported: words("name driver driver_opts external internal enable_ipv6 ipam labels"),
    ignored: { attachable: swarm, enable_ipv4: "the subnets in ipam decide" },
  },
  "network.ipam": {
    supported: words("driver config"),
    ignored: { options: "it applies to Docker's driver" },
  },
  "network.ipam.config": {
    supported: words("subnet gateway ip_range"),
    ignored: { aux_addresses: "exclude these addresses with ip_range" },
  },
  volume: { supported: words("name driver driver_opts external"), ignored: { labels: unlabelled } },
  "volume.driver_opts": { supported: words("type device o") },
  secret: {
    supported: words("file environment content"),
    ignored: { name: swarm, labels: unlabelled },
    refused: { external: "put the value in a file, and name that with file" },
  },
} as const satisfies Readonly<Record<string, Keys>>;

export type Scope = keyof typeof keys;
