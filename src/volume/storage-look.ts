import { bash } from "../lease/bash.ts";

/** What one machine has where a mount's storage should be. */
export type Look =
  | { readonly kind: "missing" }
  | {
      readonly kind: "there";
      /** Something uses it. */
      readonly isMounted: boolean;
      /** The mark that was asked for lies in it. */
      readonly isMarked: boolean;
      /** It is on a disk that no other machine has. */
      readonly isOwn: boolean;
      readonly inode: string;
      /** The last change of the directory, in nanoseconds. Only one file system shows two machines the same inode and time. */
      readonly changedAt: string;
      /** Any mark that lies there. */
      readonly found: string | null;
    };

/** The answer of storageScript; undefined if it cannot be understood. */
export function parseLook(text: string): Look | undefined {
  if (text.trim() === "missing") return { kind: "missing" };
  const [, mounted, marked, own, inode = "", changedAt = "", found = ""] =
    /^there (yes|no) (yes|no) (yes|no) (\d+) (\S+) ?(\S*)\n?$/.exec(text) ?? [];
  if (mounted === undefined) return undefined;
  return {
    kind: "there",
    isMounted: mounted === "yes",
    isMarked: marked === "yes",
    isOwn: own === "yes",
    inode,
    changedAt,
    found: isMark(found) ? found : null,
  };
}

/** The mark becomes part of a unit on every machine. */
const isMark = (name: string): boolean => name.startsWith(markPrefix) && /^[a-z0-9.-]{1,64}$/.test(name);

/** The prefix of the file that marks shared storage. */
export const markPrefix = ".flotilla-shared-";

/** The time limit for a look, in seconds: a server that does not answer would hang it. */
export const LOOK_S_MAX = 5;

/**
 * Looks at the storage behind bind mounts: `look|mark WHAT MARK WHERE...`. It answers `missing`, or `there MOUNTED MARKED OWN
 * INODE CHANGED FOUND`: whether it is mounted at one of WHERE, whether root sees MARK in it, whether it is on a disk of this
 * machine alone, its inode and when it was changed, and a mark that lies there.
 *
 * `mark` writes the mark before: as root, or as the owner of the directory where an NFS server squashes root.
 */
export const storageScript = bash`
verb=$1 what=$2 mark=$3; shift 3
export LC_ALL=C TZ=UTC0 PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
directory=$what mounted=no
for where; do mountpoint -q -- "$where" && { directory=$where mounted=yes; break; }; done
[ -e "$directory" ] || { echo missing; exit; }
exec 2>/dev/null
# A client of NFS asks its server anew when somebody opens a directory.
: <"$directory"
write='set -C; echo "Flotilla knows by this file that machines share this directory, and mounts it only where it is. Keep it." >"$0" && sync -d "$0" "\${0%/*}"'
if [ "$verb" = mark ] && [ -d "$directory" ] && [ ! -e "$directory/$mark" ]; then
  umask 022
  bash -c "$write" "$directory/$mark" || {
    read -r user group < <(stat -Lc '%u %g' -- "$directory")
    setpriv --reuid "$user" --regid "$group" --clear-groups bash -c "$write" "$directory/$mark"
  }
fi
marked=no own=no found=
[ "$mark" ] && [ -e "$directory/$mark" ] && marked=yes
for file in "$directory"/${markPrefix}*; do [ -e "$file" ] && { found=\${file##*/}; break; }; done
case $(stat -fLc %T -- "$directory") in
  # In a container it may be the host's, which others have as well.
  ext2/ext3 | xfs | btrfs | zfs | f2fs | tmpfs | ramfs | overlayfs) systemd-detect-virt -cq || own=yes ;;
esac
echo there $mounted $marked $own "$(stat -Lc '%i %z' -- "$directory" | sed 's/ /-/2g')" "$found"
`.trimStart();
