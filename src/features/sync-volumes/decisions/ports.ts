/** A volume uses this port plus its number, as in engine.sh. */
export const FIRST_PORT = 17800;

/** Firewalls are opened for this many ports. */
export const VOLUMES_MAX = 200;

/** Of the addresses inside a tunnel. RFC 2544 reserves it; Oracle Cloud rejects link-local ones. */
export const TUNNEL_PREFIX = "198.18";
