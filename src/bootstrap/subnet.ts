// The addresses of the mesh. Its subnet is a private IPv4 /16, so that a machine's address can be derived with few collisions.

import { createHash } from "node:crypto";
import { contains } from "./firewall.ts";

export const MESH_INTERFACE = "flmesh";

export const MESH_SUBNET_PATTERN =
  /^(10\.([1-9]?\d|1\d\d|2[0-4]\d|25[0-5])|172\.(1[6-9]|2\d|3[01])|192\.168)\.0\.0\/16$/;

/** Podman creates its default network on demand, so that may have no route yet. */
export const PODMAN_DEFAULT_NETWORK = "10.88.0.0/16";

/** Podman takes new networks from 10.89.0.0 upward, and Docker from 172.17.0.0 and 192.168.0.0. */
const candidates = [...Array.from({ length: 11 }, (_, index) => `10.${77 + index}.0.0/16`), "172.16.0.0/16"];

const baseOf = (network: string): string => network.split("/")[0] ?? "";

export const overlaps = (a: string, b: string): boolean => contains(a, baseOf(b)) || contains(b, baseOf(a));

export const chooseSubnet = (taken: readonly string[]): string | undefined =>
  candidates.find((subnet) => !taken.some((network) => overlaps(subnet, network)));

/** The address with the given number, from 0 to 65535, in the /16 of `network`. */
export const addressIn = (network: string, number: number): string =>
  [...network.split(".").slice(0, 2), number >> 8, number & 255].join(".");

export const subnetOf = (address: string): string => `${addressIn(address, 0)}/16`;

/**
 * The mesh address of a machine that the cluster file lists only with its public one. It depends on nothing else, and must be the
 * same in every release. The first 256 addresses are left to `init`.
 */
export function deriveAddress(subnet: string, publicAddress: string): string {
  const hash = createHash("sha256").update(publicAddress).digest().readUInt32BE();
  return addressIn(subnet, 256 + (hash % (65_535 - 256)));
}
