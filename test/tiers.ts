// Which test file runs in which tier. Unless it is named here, a file in test/rig belongs to `just test-all`, and any
// other file to `npm test`.

const inFolder = (folder: string, names: string): string[] =>
  names
    .trim()
    .split(/\s+/)
    .map((name) => `${folder}/${name}.test.ts`);

/** These need no machines, but are too slow for `npm test`. `just ci` runs them. */
export const slowFiles = inFolder("test", "cli/transcript daemon/alone page/browser");

/** The rig tests of `just ci`, at least one for every feature. Long files come first, so that parallel rigs end together. */
export const ciRigFiles = inFolder(
  "test/rig",
  `fencing outage declared-standby datasets bootstrap declared-backup upgrade upgrade-released volumes health restore
  backup backup-upgrade recovery reboots address newest-data gluster redis-failover security client dns
  installation monitoring ready package machine lease leader-change`,
);

/** `just ci` also runs these, in this order, on one cluster. */
export const sharingFiles = inFolder("test/rig", "scheduling kinds cluster apply");

/** Nothing runs beside these: they time the fence, depend on the default TTL, or inspect all rigs of the host. */
export const solitaryFiles = inFolder("test/rig", "lease leader-change rig");

/** These import TypeScript by an absolute path, so `npm test` runs them under tsx instead of compiling them. */
export const uncompiledFiles = inFolder("test", "released/format");
