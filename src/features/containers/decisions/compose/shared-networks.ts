// Several Compose projects may use one network by its name. No network spans machines, so those projects have to form
// one group. This file finds them, and keeps a project apart if it could not start on their machine.

import { type Claim, commonPort, overlap, portClaim } from "../../../../core/unit/claim.ts";
import { contextOf } from "../../../../core/unit/parse-context.ts";
import { readClaims, subnetClaims } from "../../options/claims.ts";
import { valuesOf } from "./deployed-storage.ts";
import type { Project } from "./load.ts";
import { forms } from "./values.ts";

/** The unit of a network in another project of the cluster. */
interface Peer {
  readonly unit: string;
  readonly text: string;
  readonly project: string;
  readonly network: string;
}

function peersOf({ name, files }: Project): Peer[] {
  return [...(files.deployed ?? [])].flatMap(([unit, text]) => {
    if (!unit.endsWith("-network.service")) return [];

    const [network] = valuesOf(text, "NetworkName");
    const project = files.members?.get(unit)?.project;
    return network && project && project !== name ? { unit, text, project, network } : [];
  });
}

const isGrouped = (text = ""): boolean => valuesOf(text, "X-ComposeNetwork").length > 0;

/** A network's name in Podman. A deployed one may be named PROJECT-KEY, by which other projects may refer to it. */
export function networkNameOf(project: Project, key: string): string {
  const network = project.root.get("networks").get(key);
  const given = network.get("name").text(forms.name);
  const stem = `${project.name}-${key}`;
  const peers = peersOf(project);
  const [present] = valuesOf(project.files.deployed?.get(`${stem}-network.service`) ?? "", "NetworkName");

  if (network.get("external").boolean()) {
    const name = given ?? key;
    return peers.find((peer) => namesOf(peer).includes(name))?.network ?? name;
  }

  // After a change of the name, the former network would still hold its subnet.
  const hasEarlierName = present ? present === stem : peers.some((peer) => peer.network === stem);
  return given ?? (hasEarlierName ? stem : `${project.name}_${key}`);
}

/** Both spellings of a network that is named after its project. */
function namesOf({ unit, project, network }: Peer): string[] {
  const key = unit.slice(project.length + 1, -"-network.service".length);
  const names = [`${project}_${key}`, `${project}-${key}`];
  return names.includes(network) ? names : [];
}

/** Whether another project uses one of these networks. */
export const isAnyShared = (project: Project, keys: readonly string[]): boolean =>
  keys
    .map((key) => networkNameOf(project, key))
    .some((name) => peersOf(project).some(({ network }) => network === name));

/** Podman 6 isolates networks by default, and a project then cannot reach the published ports of its neighbours. */
export const NOT_ISOLATED = "isolate=false";

const settingKeys = ["Driver", "Internal", "IPv6", "Options", "PodmanArgs", "Subnet", "Gateway", "IPRange"];

const definerOf = (project: Project, name: string): Peer | undefined =>
  peersOf(project).find(
    ({ network, text }) => network === name && valuesOf(text, "X-ComposeExternal").length === 0,
  );

/** The `host_binding_ipv4` that another project has given a network. */
export const definedBinding = (project: Project, name: string): string | undefined =>
  valuesOf(definerOf(project, name)?.text ?? "", "X-ComposeHostBinding")[0];

/** The settings of the project that defines an external network, because either unit may be the first to create it. */
export function definedSettings(project: Project, name: string): (readonly [key: string, value: string])[] {
  const owner = definerOf(project, name);

  return (
    settingKeys
      .flatMap((key) => valuesOf(owner?.text ?? "", key).map((value) => [key, value] as const))
      // Each unit adds that itself.
      .filter(([, value]) => value !== NOT_ISOLATED)
  );
}

/** The claims in the joined texts of Quadlet files or of their services. */
const claimsIn = (texts: string): Claim[] =>
  [...texts.matchAll(/^\[(?:X-)?((?:Container|Network)\]\n(?:(?!\[).*\n)*)/gm)].flatMap(([, section]) =>
    readClaims(contextOf({ name: "project.service", text: `[X-${section}`, attachments: [] })),
  );

const subnetsOf = (project: Project): Claim[] =>
  project.root
    .get("networks")
    .entries()
    .filter(([, network]) => network.get("driver").text() !== "macvlan")
    .flatMap(([key, network]) =>
      network
        .get("ipam")
        .get("config")
        .items()
        .flatMap((config) => subnetClaims(config.get("subnet").text() ?? ""))
        .map((claim) => ({ ...claim, object: networkNameOf(project, key) })),
    );

/** What the user must do before the project can run on the machine of a peer. `text` has the units of its group. */
function obstacleTo(
  project: Project,
  text: string,
  home: string | undefined,
  peer: Peer,
): string | undefined {
  const { deployed = new Map<string, string>(), members } = project.files;
  const theirs = [...deployed]
    .flatMap(([unit, one]) =>
      members?.get(unit)?.project === peer.project && !unit.includes("@") ? one : [],
    )
    .join("\n");

  const taken = claimsIn(theirs);
  for (const claim of [...claimsIn(text), ...subnetsOf(project)]) {
    const rival = taken.find((other) => overlap(claim, other));
    const port = rival && commonPort(claim, rival);
    if (rival) return `both ${port ? `publish ${portClaim(port).title}` : `use ${claim.title}`}; change one`;
  }

  const machine = members?.get(peer.unit)?.machine;
  if (home && machine && home !== machine.id) {
    return `they are on different machines; run flotillactl move ${project.name} ${machine.name ?? machine.id}, and apply again`;
  }

  const pair = valuesOf(text, "MachineMetadata").find(
    (one) => !valuesOf(theirs, "MachineMetadata").includes(one),
  );
  return pair && !home ? `only this one needs ${pair}; move them to one machine, and apply again` : undefined;
}

/**
 * The keys of the networks that group the project with their other users. Where that would keep it from starting, it stays apart
 * with a warning. `text` has the units of its group.
 */
export function groupingNetworks(project: Project, keys: readonly string[], text: string): string[] {
  const { name, root, files } = project;
  const machineOf = (unit: string): string | undefined => files.members?.get(unit)?.machine?.id;

  // A volume of another project also decides the machine.
  const [placed] = [`${name}.service`, ...valuesOf(text, "Requires")].flatMap(
    (unit) => machineOf(unit) ?? [],
  );

  let home = valuesOf(text, "MachineID")[0] ?? placed ?? files.survey?.dataset?.machine.id;
  const grouping: string[] = [];
  for (const key of keys) {
    const [stem, network] = [`${name}-${key}-network`, networkNameOf(project, key)];
    const peers = peersOf(project).filter((peer) => peer.network === network);

    const warn = (peer: Peer, remedy: string): void =>
      void project.findings.warn(
        root.get("networks").get(key).node ?? root,
        `the network ${network} works only on one machine, but the project is not kept with ${peer.project}: ${remedy}`,
      );

    const apart = peers.find((peer) => !isGrouped(peer.text));
    if (apart) warn(apart, "move them to one machine, and apply both with --rerender");

    const grouped = peers.filter((peer) => isGrouped(peer.text));
    const isJoined =
      valuesOf(files.deployed?.get(`${stem}.service`) ?? "", "X-ComposeNetwork")[0] === network;

    const [obstacle] = (isJoined ? [] : grouped).flatMap((peer) => {
      const remedy = obstacleTo(project, text, home, peer);
      return remedy ? { peer, remedy } : [];
    });

    if (obstacle) {
      warn(obstacle.peer, obstacle.remedy);
    } else {
      grouping.push(key);
      home ??= grouped.flatMap(({ unit }) => machineOf(unit) ?? [])[0];
    }
  }

  return grouping;
}
