/** The parameter `secret` of drbd.service is optional, because earlier releases did not have it. */
export function drbdWarnings(unitText: string): string[] {
  if (!unitText.includes('>"/etc/drbd.d/') || unitText.includes("shared-secret")) return [];

  return [
    "any host that reaches DRBD's port can pose as the peer, and read or overwrite the volume; set secret=FILE, and use a private network, because the link is not encrypted",
  ];
}
