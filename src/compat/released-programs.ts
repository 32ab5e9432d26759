import { createHash } from "node:crypto";

/**
 * The backup programs that releases from 0.6.0 on have stored in units, by hash, each with the file that replaces it. The units of
 * earlier releases lack settings that the present programs need: see known-faults.ts.
 */
const replacements: ReadonlyMap<string, string> = new Map([
  // 0.6.0
  ["9a8cc08bbe2bfbee", "save.files.sh"],
  ["31bebf65487f4bab", "save.redis.sh"],
  ["c8e9f9bee346235c", "save.postgresql.sh"],
  ["c7db73e4a109987f", "save.mariadb.sh"],
  ["b5fde5554bbd247a", "save.freeze.sh"],
  ["4828b94bbb2fe501", "archive.files.sh"],
  ["4d52352f70cffeda", "archive.redis.sh"],
  ["1ac441a18586df50", "archive.postgresql.sh"],
  ["12b1a7dedce2b078", "archive.mariadb.sh"],
  ["e3a1c08135519932", "archive.freeze.sh"],
  ["f3b185dcc400cad2", "restore.files.sh"],
  ["7f4293f03d1db720", "restore.redis.sh"],
  ["0c0bf5cde34652c1", "restore.postgresql.sh"],
  ["1b0b128babe9f6bd", "restore.mariadb.sh"],
  ["925dcc829b5bca56", "restore.freeze.sh"],
  ["564d77b311d81d14", "restore-archive.files.sh"],
  ["d28b8084cac2f610", "restore-archive.redis.sh"],
  ["0fbf91c0f09e9b63", "restore-archive.postgresql.sh"],
  ["b263837e432e9314", "restore-archive.mariadb.sh"],
  ["c0685edd7b9cf191", "restore-archive.freeze.sh"],
  ["e5b60d84326453b0", "mount.files.sh"],
  ["3cbc5817d1b49bf1", "mount.redis.sh"],
  ["71339e3dd4a6e925", "mount.postgresql.sh"],
  ["ada0312c8080bf1f", "mount.mariadb.sh"],
  ["74a913f73edf23e7", "mount.freeze.sh"],
  ["abd3a6c8437fb43c", "btrfs-copy.sh"],
  // 0.7.0
  ["fe6b61cd95642c2c", "save.files.sh"],
  ["ff4696beb27fd9c8", "save.redis.sh"],
  ["ff4696beb27fd9c8", "save.redis-rdb.sh"],
  ["3d6337ece9352107", "save.postgresql.sh"],
  ["ee74c8491b705669", "save.mariadb.sh"],
  ["8eb4b414ff7984d2", "save.freeze.sh"],
  ["5f96ec38ee97bf95", "archive.files.sh"],
  ["4b5ce06db00e08cb", "archive.redis.sh"],
  ["4b5ce06db00e08cb", "archive.redis-rdb.sh"],
  ["eb29901e8bc36857", "archive.postgresql.sh"],
  ["37815918bef2323d", "archive.mariadb.sh"],
  ["dad8c4729a0b2fbe", "archive.freeze.sh"],
  ["fa25372fb26d48ce", "restore.files.sh"],
  ["470a1e1e6bc92e0e", "restore.redis.sh"],
  ["470a1e1e6bc92e0e", "restore.redis-rdb.sh"],
  ["a3302647662c7599", "restore.postgresql.sh"],
  ["001a96e0f682a4e4", "restore.mariadb.sh"],
  ["4d0e03d8da01afb1", "restore.freeze.sh"],
  ["73ce113c1a470462", "restore-archive.files.sh"],
  ["87b342aa4ea7e1f4", "restore-archive.redis.sh"],
  ["87b342aa4ea7e1f4", "restore-archive.redis-rdb.sh"],
  ["5b07e613838e54d5", "restore-archive.postgresql.sh"],
  ["e81945caf3d52fbd", "restore-archive.mariadb.sh"],
  ["04e8370186e70d8a", "restore-archive.freeze.sh"],
  ["b822b5571f744078", "mount.files.sh"],
  ["ea8461b35c05c67f", "mount.redis.sh"],
  ["ea8461b35c05c67f", "mount.redis-rdb.sh"],
  ["640e8ae82d6fbc5d", "mount.postgresql.sh"],
  ["f89b632b021dbb52", "mount.mariadb.sh"],
  ["cb7909b5c0b0263e", "mount.freeze.sh"],
  ["2fd667412e004473", "btrfs-copy.sh"],
  // 0.8.0
  ["96c3bc3cdd41510a", "save.files.sh"],
  ["b40cdab72a9886d7", "save.redis.sh"],
  ["b40cdab72a9886d7", "save.redis-rdb.sh"],
  ["50038601505b28f1", "save.postgresql.sh"],
  ["f56db162a42d6218", "save.mariadb.sh"],
  ["6e602633899a6c71", "save.freeze.sh"],
  ["71e354de528361bd", "archive.files.sh"],
  ["c08cd3deab035ccf", "archive.redis.sh"],
  ["c08cd3deab035ccf", "archive.redis-rdb.sh"],
  ["6cb5ca54b8abb682", "archive.postgresql.sh"],
  ["6dc3a9dbf336c0a4", "archive.mariadb.sh"],
  ["a7a843abcfb5d39b", "archive.freeze.sh"],
  ["55c79f4396862a32", "restore.files.sh"],
  ["d16c9072b0d41053", "restore.redis.sh"],
  ["d16c9072b0d41053", "restore.redis-rdb.sh"],
  ["b44f72c43f790b1f", "restore.postgresql.sh"],
  ["981f035eed441934", "restore.mariadb.sh"],
  ["ba424b8acfc83357", "restore.freeze.sh"],
  ["84030c19afc264c1", "restore-archive.files.sh"],
  ["8fbb931467d078f5", "restore-archive.redis.sh"],
  ["8fbb931467d078f5", "restore-archive.redis-rdb.sh"],
  ["5fa2048331309808", "restore-archive.postgresql.sh"],
  ["47cd05aa79ff88f3", "restore-archive.mariadb.sh"],
  ["dbd6a6c39f8f15a8", "restore-archive.freeze.sh"],
  ["9762376d7389451d", "mount.files.sh"],
  ["3ee57ba3b5a73f93", "mount.redis.sh"],
  ["3ee57ba3b5a73f93", "mount.redis-rdb.sh"],
  ["a62b19d3487aa14f", "mount.postgresql.sh"],
  ["7e26d1fabf32ad6a", "mount.mariadb.sh"],
  ["a2087bca781a4a35", "mount.freeze.sh"],
  ["3c79e39cf1479cd3", "btrfs-copy.sh"],
]);

export const programHash = (text: string): string =>
  createHash("sha256").update(text).digest("hex").slice(0, 16);

/** The file that replaces a stored program. A program that the user has edited has none. */
export const replacementOf = (text: string): string | undefined => replacements.get(programHash(text));

const composeScripts = [
  "3983ceb743feabfd", // 0.6.0
  "534023738694739d", // 0.7.0
  "c2e59e3e5e6ce553", // 0.8.0
];

export const isReleasedComposeScript = (text: string): boolean => composeScripts.includes(programHash(text));
