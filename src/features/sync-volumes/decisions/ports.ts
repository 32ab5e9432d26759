/** A volume uses this port plus its number, as in engine.sh. */
export const FIRST_PORT = 17800;
/** Firewalls are opened for this many ports. */
export const VOLUMES_MAX = 200;
