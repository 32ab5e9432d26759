// Many keys of a Compose service, such as limits and devices, simply become an option of `podman run`. This file
// converts them, most by a table.

import { placementAdvice } from "./machine.ts";
import { writePairs } from "./runtime.ts";
import type { UnitWriter } from "./unit.ts";
import { type Form, forms, type Value } from "./values.ts";

/** The Compose key, Quadlet's key if it has one, Podman's flag, and the form of the value. */
type Setting = readonly [key: string, quadlet: string | undefined, flag: string, form: Form];

const host: Form = [/^host$/, "host"];

const singles: readonly Setting[] = [
  ["hostname", "HostName", "hostname", forms.word],
  ["user", "User", "user", forms.word],
  ["working_dir", "WorkingDir", "workdir", forms.line],
  ["shm_size", "ShmSize", "shm-size", forms.size],
  ["pids_limit", "PidsLimit", "pids-limit", forms.number],
  ["mem_limit", undefined, "memory", forms.size],
  ["mem_reservation", undefined, "memory-reservation", forms.size],
  ["memswap_limit", undefined, "memory-swap", forms.size],
  ["cpus", undefined, "cpus", forms.number],
  ["cpu_shares", undefined, "cpu-shares", forms.count],
  ["cpu_period", undefined, "cpu-period", forms.count],
  ["cpu_quota", undefined, "cpu-quota", forms.number],
  ["cgroup", undefined, "cgroupns", [/^(host|private)$/, "host or private"]],
  ["cpuset", undefined, "cpuset-cpus", forms.word],
  ["oom_score_adj", undefined, "oom-score-adj", forms.number],
  ["mac_address", undefined, "mac-address", forms.word],
  ["ipc", undefined, "ipc", [/^(host|private|shareable|none)$/, "host, private, shareable or none"]],
  ["pid", undefined, "pid", host],
  ["uts", undefined, "uts", host],
  ["userns_mode", "UserNS", "userns", host],
];

const lists: readonly Setting[] = [
  ["cap_add", "AddCapability", "cap-add", forms.name],
  ["cap_drop", "DropCapability", "cap-drop", forms.name],
  ["devices", "AddDevice", "device", forms.word],
  ["device_cgroup_rules", undefined, "device-cgroup-rule", forms.line],
  ["dns", "DNS", "dns", forms.word],
  ["dns_opt", "DNSOption", "dns-option", forms.word],
  ["dns_search", "DNSSearch", "dns-search", forms.word],
  ["group_add", "GroupAdd", "group-add", forms.word],
  ["tmpfs", "Tmpfs", "tmpfs", [/^\/[^\s:]*(:[^\s:]+)?$/, "an absolute path, optionally with options"]],
];

const limits: readonly Setting[] = [
  ["cpus", undefined, "cpus", forms.number],
  ["memory", undefined, "memory", forms.size],
  ["pids", "PidsLimit", "pids-limit", forms.number],
];

/** The machine decides whether they apply, because its kernel may have no memory controller. */
function writeMemoryOptions(unit: UnitWriter, options: readonly string[]): void {
  if (options.length === 0) return;

  unit.run("ExecStartPre", "memory_options", ...options);
  unit.add("Service", "EnvironmentFile", "-%t/flotilla-compose/%N/@memory");
  unit.add("Container", "PodmanArgs", "$MEMORY_OPTIONS");
}

export function writeSettings(unit: UnitWriter, service: Value): void {
  const memoryOptions: string[] = [];

  const set = (key: string | undefined, flag: string, value: string | undefined): void => {
    if (!flag.startsWith("memory")) unit.option(key, flag, value);
    else if (value !== undefined) memoryOptions.push(`--${flag}=${value}`);
  };

  for (const [key, quadlet, flag, form] of singles) set(quadlet, flag, service.get(key).text(form));
  for (const [key, quadlet, flag, form] of lists) {
    for (const item of service.get(key).oneOrMore()) {
      unit.option(
        quadlet,
        flag,
        key === "devices" && item.node?.kind === "map" ? deviceOf(item) : item.text(form),
      );
    }
  }

  refuseUnmetRequests(service);

  if (service.get("init").boolean()) unit.add("Container", "RunInit", "true");
  if (service.get("read_only").boolean()) unit.add("Container", "ReadOnly", "true");

  for (const [key, flag] of Object.entries({
    privileged: "privileged",
    tty: "tty",
    stdin_open: "interactive",
  })) {
    if (service.get(key).boolean()) unit.add("Container", "PodmanArgs", `--${flag}`);
  }

  const deploy = service.get("deploy");
  const resources = deploy
    .check("service.deploy", { placement: placementAdvice(deploy.get("placement")) })
    .get("resources");

  const given = resources.check("service.deploy.resources").get("limits");
  given.check("service.deploy.resources.limits");
  for (const [key, quadlet, flag, form] of limits) set(quadlet, flag, given.get(key).text(form));

  if (!service.get("pids_limit").isSet && !given.get("pids").isSet) {
    unit.run("ExecStartPre", "lift_task_limit");
    unit.add("Service", "EnvironmentFile", "-%t/flotilla-compose/%N/@tasks");
    unit.add("Container", "PodmanArgs", "$TASK_LIMIT");
  }

  const reserved = resources.get("reservations").check("service.deploy.resources.reservations");
  set(undefined, "memory-reservation", reserved.get("memory").text(forms.size));
  writeMemoryOptions(unit, memoryOptions);

  writePairs(unit, "Label", service.get("labels"));
  writePairs(unit, "Annotation", service.get("annotations"));
  writePairs(unit, "Sysctl", service.get("sysctls"));
  writeHosts(unit, service.get("extra_hosts"));
  writeUlimits(unit, service.get("ulimits"));

  const security = service.get("security_opt").items();
  const isUnconfined =
    service.get("privileged").boolean() ||
    security.some((item) => /^apparmor[:=]unconfined$/.test(item.text() ?? ""));

  for (const item of security) {
    const option = item.text(forms.word)?.replace(/^([\w-]+):/, "$1=");
    if (!isUnconfined && /^no-new-privileges(=(true|1))?$/i.test(option ?? "")) {
      item.warn(
        "has no-new-privileges, with which AppArmor on Debian 13 blocks signals between the container's processes, as PostgreSQL and nginx need them; remove it, or add apparmor=unconfined",
      );
    }

    if (/^seccomp=(?!unconfined$|\/)/.test(option ?? "")) {
      item.refuse("must name a profile by its absolute path");
    }

    unit.option(undefined, "security-opt", option?.replace("systempaths=unconfined", "unmask=ALL"));
  }

  const platform = service.get("platform").text([/^linux(\/\w+)*$/, "a Linux platform"]);
  unit.option(undefined, "platform", platform);

  // The project's script may be the first to pull the image.
  unit.add("Service", "Environment", platform && `IMAGE_PLATFORM=${platform}`);
}

/** Podman gets nothing for these keys, so other keys must have the same effect. */
function refuseUnmetRequests(service: Value): void {
  const [deploy, runtime, domain] = [
    service.get("deploy"),
    service.get("runtime"),
    service.get("domainname"),
  ];
  const mode = deploy.get("mode");
  if ((mode.text() ?? "replicated") !== "replicated") {
    mode.refuse(
      "must be replicated; state the number of containers with replicas, or write a Quadlet file with Global=true",
    );
  }

  if (domain.text() && !service.get("hostname").text()?.endsWith(`.${domain.text()}`)) {
    domain.refuse("cannot be set by Podman; put the full name in hostname");
  }

  // Any other runtime is a sandbox or another platform.
  const isNvidia = runtime.oneOf("runc", "crun", "nvidia") === "nvidia";
  const requests = [service.get("gpus"), deploy.get("resources").get("reservations").get("devices")];
  const hasGpu = service
    .get("devices")
    .oneOrMore()
    .some((item) =>
      /^[\w.-]+\/[\w.-]+=|^\/dev\/(dri|kfd|nvidia)/.test(
        (item.node?.kind === "map" ? item.get("source") : item).text() ?? "",
      ),
    );

  for (const request of hasGpu ? [] : [...requests, ...(isNvidia ? [runtime] : [])]) {
    if (request.node && !(request.node.kind === "list" && request.node.items.length === 0)) {
      request.refuse(
        "gives the container no GPU here; list one under devices, such as /dev/dri or nvidia.com/gpu=all",
      );
    }
  }
}

function deviceOf(item: Value): string {
  const source = item.check("service.devices").get("source").required(forms.word);
  return [source, ...["target", "permissions"].flatMap((key) => item.get(key).texts(forms.word))].join(":");
}

function writeHosts(unit: UnitWriter, hosts: Value): void {
  const pairs = hosts.texts([/^[^\s=:]+[=:] *\S+$/, "a list of HOST=ADDRESS"]);
  for (const pair of pairs) unit.option("AddHost", "add-host", pair.replace(/[=:] *\[?([^\]]*)\]?$/, ":$1"));
}

function writeUlimits(unit: UnitWriter, ulimits: Value): void {
  for (const [name, limit] of ulimits.entries()) {
    const isPair = limit.node?.kind === "map";
    const bounds = isPair ? [limit.check("service.ulimits").get("soft"), limit.get("hard")] : [limit, limit];
    unit.option("Ulimit", "ulimit", `${name}=${bounds.map((one) => one.required(forms.number)).join(":")}`);
  }
}
