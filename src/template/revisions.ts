// `apply` keeps a deployed unit as long as its inputs are the same, even if it would be rendered differently today. A
// rendering that loses data or opens something must not be kept. A revision counts as an input, so raising it makes the
// next `apply` install the present rendering.

/**
 * The keys are the names of shipped templates, such as `redis.service`, `compose` for the conversion of projects, and `own` for
 * users' templates. Say beside each entry what was unsafe.
 */
export const renderingRevisions: Readonly<Record<string, number>> = {
  // With an address, it allowed a failover to lose any of the proxy's keys and certificates, whatever the user's limit was.
  "caddy.service": 1,
  // They served other hosts without a password, and the group's isolated master accepted writes that were then lost.
  "redis.service": 1,
  "redis@.service": 1,
  "redis-sentinel.service": 1,
  // The former password of the superuser stayed valid after its file had changed.
  "postgresql.service": 1,
  // Any host could mount the volume.
  "gluster-volume.service": 1,
};
