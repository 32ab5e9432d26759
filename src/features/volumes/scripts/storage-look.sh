verb=$1 what=$2 mark=$3; shift 3
export LC_ALL=C TZ=UTC0 PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
directory=$what mounted=no
for where; do mountpoint -q -- "$where" && { directory=$where mounted=yes; break; }; done
[ -e "$directory" ] || { echo missing; exit; }
exec 2>/dev/null
# A client of NFS asks its server anew when somebody opens a directory.
: <"$directory"
write='set -C; echo "This file marks the directory as shared storage. Flotilla mounts the directory only on machines that see this file. Do not delete it." >"$0" && sync -d "$0" "${0%/*}"'
if [ "$verb" = mark ] && [ -d "$directory" ] && [ ! -e "$directory/$mark" ]; then
  umask 022
  bash -c "$write" "$directory/$mark" || {
    read -r user group < <(stat -Lc '%u %g' -- "$directory")
    setpriv --reuid "$user" --regid "$group" --clear-groups bash -c "$write" "$directory/$mark"
  }
fi
marked=no own=no found=
[ "$mark" ] && [ -e "$directory/$mark" ] && marked=yes
for file in "$directory"/@MARK_PREFIX@*; do [ -e "$file" ] && { found=${file##*/}; break; }; done
case $(stat -fLc %T -- "$directory") in
  # In a container it may be the host's, which others have as well.
  ext2/ext3 | xfs | btrfs | zfs | f2fs | tmpfs | ramfs | overlayfs) systemd-detect-virt -cq || own=yes ;;
esac
echo there $mounted $marked $own "$(stat -Lc '%i %z' -- "$directory" | sed 's/ /-/2g')" "$found"
