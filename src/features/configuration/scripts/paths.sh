# shellcheck shell=bash
# Prepares the sources of the mounts through which a service sees its files at their paths. Arguments: show|hide|check|install UNIT
# The files are beside this script. UNIT may also be the transient unit of `flotillactl run`.
#
# The sources are in the unit's view, a directory that only root can enter:
#   files/PATH         a file or directory of the unit, with its owner
#   copies/DEPTH/PATH  a copy of one of the machine's directories in /etc, with the mount points that the machine lacks
set -eu -o pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
umask 022

# systemd applies the mounts also to privileged commands. After any status but 255, it would skip the start without a failure.
if [ $# = 2 ]; then
  nsenter --target 1 --mount bash "$0" "$@" outside || exit 255
  exit
fi

verb=$1 unit=$2 files=${0%/*} view=${0%/*/*}/$2.view
# An entry is NAME:PATH:OWNER:MODE. A path below another one needs no mount.
entries='@ENTRIES@' mounted='@MOUNTED@' copiable='@COPIABLE@'

# fail [CODE] MESSAGE. layout.sh precedes this script, and its functions give a code.
fail() {
  echo "${!#}" >&2
  exit 1
}

# Prints the argument for chown. The IDs of an account differ between machines. A dynamic user has none outside a view.
look_up() {
  local ids
  if [ "$1" = = ]; then
    ids=$(systemctl show -P UID -- "$unit")
    [[ $verb == show && $ids == [0-9]* ]] || ids=0
    echo "$ids:$ids"
  elif ids=$(getent passwd "$1"); then cut -d: -f3,4 <<<"$ids"
  elif [[ $1 != *[!0-9]* ]]; then echo "$1"
  else fail "this machine has no user $1, who is to own files of $unit"; fi
}

# Puts the unit's files at their paths below $new/files.
gather_files() {
  local entry name path owner mode ids
  for entry in $entries; do
    IFS=: read -r name path owner mode <<<"$entry"
    if [ -e "$path" ] && [[ " $mounted " == *" $path "* ]]; then
      [[ -d $files/$name || ! -d $path ]] || fail "$name is a file, but $path is a directory; write $name:$path/$name"
      [[ ! -d $files/$name || -d $path ]] || fail "$name is a directory, but $path is a file"
    fi
    ids=$(look_up "$owner") path=$new/files$path
    mkdir -p "${path%/*}"
    cp -aT "$files/$name" "$path"
    # The leader may be writing a file.
    [ ! -d "$path" ] || find "$path" -mindepth 1 \( -name '.*.new' -o -type d -empty \) -delete
    # Whoever may read the files may enter their directories.
    find "$path" -type d -exec chmod "$(printf %o $((8#$mode & 8#444 | (8#$mode & 8#444) >> 2 | 8#700)))" {} +
    chown -R "$ids" "$path"
  done
}

# Prints where the copy of a directory is, relative to the view.
copy_of() {
  local slashes=${1//[!\/]/}
  echo "copies/${#slashes}$1"
}

# systemd would create a missing mount point on the machine. And a mount on a file ends when a package or an editor replaces that
# file, although that is no reason to copy all of /etc. A copy that the service may be using stays.
needs_copy() {
  local path next
  [ ! -d "$view/$(copy_of "$1")" ] || return 0
  for path in $mounted; do
    [[ -d $1 && $path == "$1"/* ]] || continue
    next=${path#"$1"/} next=$1/${next%%/*}
    if [[ ! -e $next || ($next == "$path" && ! -d $path && $1 != /etc) ]]; then return 0; fi
  done
  return 1
}

gather_copies() {
  local directory path copy
  for directory in $copiable; do
    needs_copy "$directory" || continue
    copy=$new/$(copy_of "$directory")
    mkdir -p "$copy"
    [ ! -d "$directory" ] || cp -aT "$directory/." "$copy"
    for path in $mounted; do
      [[ $path != "$directory"/* ]] || add_mount_point "$copy" "${path#"$directory"/}" "$new/files$path"
    done
  done
}

# add_mount_point COPY RELATIVE_PATH SOURCE. A link would lead out of the copy. The fixed time keeps `update` from replacing the file.
add_mount_point() {
  local point=$1/$2
  [ "$(realpath -m "${point%/*}")" = "${point%/*}" ] || return 0
  [[ -d $point && ! -L $point ]] || rm -f "$point"
  if [ -d "$3" ]; then mkdir -p "$point"; else mkdir -p "${point%/*}" && touch -d @0 "$point"; fi
}

# list TREE FORMAT. A service could put a link into its own directory in the copy of /etc while root works there.
list() {
  find "$1" -mindepth 1 -printf "$2\0" -path "$1/copies/1/*" -type d \( ! -uid 0 -o -perm /022 \) -prune | sort -z
}

# Makes the view equal to $new. The service's mounts refer to inodes, so directories and mounted files are changed in place.
update() {
  local name changed details='%P//%y %m %U %G %s %T@'
  comm -z23 <(list "$view" %y%P) <(list "$new" %y%P) | while IFS= read -rd '' name; do rm -rf "${view:?}/${name:1}"; done
  mapfile -d '' changed < <(comm -z13 <(list "$view" "$details") <(list "$new" "$details"))
  for name in "${changed[@]%//*}"; do
    # It may have moved with its directory, or its directory may have yet to move.
    [[ (-e $new/$name || -L $new/$name) && ($name != */* || -d $view/${name%/*}) ]] || continue
    if [[ -d $view/$name && ! -L $view/$name ]] || [[ -e $view/$name && " $mounted " == *" ${name#files} "* ]]; then
      [ -d "$view/$name" ] || cmp -s "$new/$name" "$view/$name" || cat "$new/$name" >"$view/$name"
      chown --reference="$new/$name" "$view/$name"
      chmod --reference="$new/$name" "$view/$name"
    else
      mv -fT "$new/$name" "$view/$name"
    fi
  done
}

# Gives the files to the machine, for a service that leaves the cluster. The machine's own are saved once.
install_files() {
  local path saved
  for path in $mounted; do
    saved=/var/backups/flotilla/$unit$path
    if [[ -e $path || -L $path ]] && ! diff -r --no-dereference "$new/files$path" "$path" >/dev/null 2>&1; then
      (umask 077 && mkdir -p "${saved%/*}")
      mv -T --backup=numbered "$path" "$saved"
      sync -f "${saved%/*}"
    fi
    mkdir -p "${path%/*}/"
    cp -aT "$new/files$path" "$path"
    sync -f "$path"
  done
}

# To put this script first, the cluster's drop-in empties two lists. It cannot repeat the commands that only this machine has.
expect_no_lost_commands() {
  local path
  [ -e "@UNITS@/$unit.d/zz-flotilla.conf" ] || return 0
  for path in /etc/systemd/system/{"$unit","${unit/@*./@.}",service}.d/*.conf; do
    [[ -e $path && ${path##*/} < @DROP_IN@ ]] || continue
    ! grep -qE '^\s*(@RESET@)\s*=' "$path" ||
      fail "$path would lose its commands to the paths in File= or Secret=; move it to the cluster's $unit.d"
  done
}

# A bind mount inherits noexec, which /run usually has. Packages have programs in /etc, such as MariaDB's debian-start.
allow_programs() {
  local all=${files%/*}
  [[ ,$(findmnt -no VFS-OPTIONS -T "$all" | tail -n 1), == *,noexec,* ]] || return 0
  { mountpoint -q "$all" || mount --rbind "$all" "$all"; } && mount -o remount,bind,exec "$all" ||
    echo "warning: $unit cannot run programs from its files, or from the directories around them" >&2
}

# A view appears and disappears as a whole, because a mount without its copy would leave a mount point on the machine.
new=$(mktemp -d "$view.XXXXXX")
trap 'rm -rf "$new"' EXIT
case $verb in
  show)
    expect_no_lost_commands
    allow_programs
    gather_files
    gather_copies
    if [ -d "$view" ]; then update; else mv -T "$new" "$view"; fi
    ;;
  hide) [ ! -d "$view" ] || mv -T "$view" "$new" ;;
  check | install)
    gather_files
    for path in $mounted; do expect_no_link "${path%/*}"; done
    [ "$verb" = check ] || install_files
    ;;
esac
