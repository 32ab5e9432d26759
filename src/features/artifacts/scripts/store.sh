#!/bin/bash
# The artifacts of a machine: store.sh VERB [HASH] [ARGUMENT...]. After a failure, the last line on stderr is "CODE: MESSAGE".
#
#   HASH/.part      the file while it arrives in pieces
#   HASH/.part.PID  the file while it arrives as a stream
#   HASH/.file      the verified file, which is also the source for other machines
#   HASH/NAME       the program or the unpacked archive; it appears only when it is complete
#
# Only root can read a file until it is installed as a program, because the layers of a private image are files of the store too.
set -euo pipefail
export LC_ALL=C
umask 022
root=@ARTIFACT_DIRECTORY@ verb=$1 directory=@ARTIFACT_DIRECTORY@/${2:-}
# Services and members on the same file system need room too.
reserve=$((256 << 20))

fail() {
  echo "$1: $2" >&2
  exit 1
}

expect_room() {
  local free
  free=$(($(stat -f -c '%a * %S' "$root")))
  ((free >= $1 + reserve)) ||
    fail artifact-no-space "$root has $((free >> 20)) MiB free, but needs $(($1 >> 20)) MiB and a reserve of $((reserve >> 20)) MiB"
}

# protect NAME TREE. The directories of a Compose project often contain passwords, and only Podman needs to reach them. The fixed
# time that the client gives to their files tells them from a user's archive of the same name.
protect() {
  [[ $1 == *.files && $(find "$2" -mindepth 1 -printf %Ts -quit) == 1000000000 ]] || return 0
  chmod 700 "$directory"
}

# Prints "HASH SIZE NAME...", with a size of -1 for an incomplete file.
list() {
  shopt -s nullglob
  for directory in "$root"/*; do
    installed=("$directory"/*)
    # Installed trees may lack this protection. The artifact may be removed meanwhile.
    for tree in "${installed[@]}"; do protect "$tree" "$tree" || [ ! -e "$tree" ]; done
    echo "${directory##*/}" "$(stat -c %s "$directory/.file" 2>/dev/null || echo -1)" "${installed[@]##*/}"
  done
}

# write OFFSET SIZE. Syncing each piece keeps a large file from delaying the syncs of other programs.
write() {
  mkdir -p "$directory"
  [ "$1" != 0 ] || expect_room "$2"
  umask 077
  dd of="$directory/.part" bs=1M seek="$1" oflag=seek_bytes iflag=fullblock conv=notrunc,fdatasync status=none
}

# read_piece OFFSET LENGTH. The dd of uutils 0.0.30 drops bytes when it writes to stdout.
read_piece() { head -c "$2" < <(tail -c "+$(($1 + 1))" "$directory/.file"); }

# Several clients may send the same file. Their pieces are equal, so only the steps that rename them take turns.
lock() { exec 9>"$directory/.lock" && flock 9; }

# Prints the SHA-256 of stdin as the first word. Some builds of sha256sum do not use the processor's instructions for it.
checksum() {
  if openssl dgst -sha256 </dev/null &>/dev/null; then openssl dgst -sha256 -r; else sha256sum; fi
}

# The file of a stream that nobody has locked was left by a power cut.
remove_abandoned() {
  local other
  shopt -s nullglob
  for other in "$directory"/.part.*; do flock -n -E 0 "$other" rm -f "$other"; done
}

# accept FILE CHECKSUM, with the lock held. Other transfers of the artifact will find that it is complete.
accept() {
  if [ "${2%% *}" != "${directory##*/}" ]; then
    rm -f "$1"
    fail artifact-checksum "the received file has the checksum sha256:${2%% *}"
  fi
  chmod 700 "$1"
  durable_rename "$1" "$directory/.file"
  rm -f "$directory/.part"
  remove_abandoned
}

# seal SIZE
seal() {
  local found
  lock
  if [ -e "$directory/.file" ]; then rm -f "$directory/.part" && return; fi
  truncate -s "$1" "$directory/.part"
  found=$(checksum <"$directory/.part")
  accept "$directory/.part" "$found"
}

# receive SIZE. Each stream has a file of its own, so that nothing changes it after its checksum is taken.
receive() {
  local found length
  mkdir -p "$directory"
  lock
  [ ! -e "$directory/.file" ] || return 0
  remove_abandoned
  expect_room "$1"
  part=$directory/.part.$$
  umask 077
  trap 'rm -f "$part"' EXIT
  exec 8>"$part" && flock 8
  exec 9>&-
  # Syncing each block keeps a large file from delaying the syncs of other programs.
  dd of="$part" bs=4M iflag=fullblock oflag=dsync status=none
  # Reading the file again costs less than tee, which copies 8 KiB at a time.
  found=$(checksum <"$part")
  lock
  [ ! -e "$directory/.file" ] || return 0
  length=$(stat -c %s "$part")
  ((length == $1)) || fail artifact-failed "only $length of $1 bytes were received"
  accept "$part" "$found"
}

# Prints the processor types of the ELF programs at or below a path, each once.
processors_in() {
  find -H "$1" -type f -perm -u+x -size +19c -exec head -q -c 20 {} + | od -An -v -w20 -tu1 |
    awk '$1 == 127 && $2 == 69 && $3 == 76 && $4 == 70 && !seen[$19 + $20]++ { print $19 + $20 }'
}

# An archive may contain programs for several processors, so one matching program is enough.
expect_processor() {
  local own types type other=''
  local -A names=([3]=i386 [21]=ppc64 [22]=s390x [40]=arm [62]=amd64 [183]=arm64 [243]=riscv)
  own=$(processors_in "$BASH")
  types=$(processors_in "$1")
  for type in $types; do
    case $own:$type in
      "$own:$own" | 62:3 | 183:40) return ;;
      *) other=$type ;;
    esac
  done
  [ -z "$other" ] ||
    fail artifact-architecture "it is built for ${names[$other]:-processor type $other}, but the machine is ${names[$own]:-$(uname -m)}"
}

# refuse_archive LOG
refuse_archive() {
  local program
  case $(od -An -N4 -tx1 "$directory/.file" | tr -d ' ') in
    1f8b*) program=gzip ;;
    fd377a58) program=xz ;;
    28b52ffd) program=zstd ;;
    425a68*) program=bzip2 ;;
    *) program=tar ;;
  esac
  command -v "$program" >/dev/null || fail artifact-no-decompressor "unpacking it requires $program, which is not installed"
  fail artifact-invalid "it is not a complete tar archive: $(grep -m 1 . "$1")"
}

# unpack DIRECTORY NAME
unpack() {
  local listing unsafe
  listing=$(tar -tvPf "$directory/.file" 2>"$1.log") || refuse_archive "$1.log"
  # The columns are mode, owner, size, date, time and name. A hard link also names its target.
  unsafe=$(awk '{ name = $0; sub(/^([^ ]+ +)([^ ]+ +)([^ ]+ +)([^ ]+ +)([^ ]+ +)/, "", name) }
    /^l/ { sub(/ -> .*/, "", name) }
    /^[^-dlh]/ || name ~ /^\/|(^|\/)\.\.(\/|$)| link to (\/|\.\.\/|.*\/\.\.\/)/ { print name; exit }' <<<"$listing")
  [ -z "$unsafe" ] || fail artifact-unsafe "the archive contains an absolute path, a path with .. or a special file: $unsafe"
  expect_room "$(awk '{ sum += $3 + 4096 } END { printf "%.0f", sum }' <<<"$listing")"
  mkdir -m 700 "$1"
  # tar creates outward links last, so an entry below such a link fails instead of following it.
  tar -xf "$directory/.file" -C "$1" --no-same-owner --no-same-permissions 2>"$1.log" ||
    fail artifact-unsafe "the archive cannot be unpacked: $(head -n 1 "$1.log")"
  protect "$2" "$1"
  chmod -R u=rwX,go=rX,a-s "$1"
}

# SELinux does not let systemd run a file with the label of /var/lib. A file system that is mounted with context= refuses labels.
label_programs() {
  [ -e /sys/fs/selinux/enforce ] && findmnt -no OPTIONS -T "$1" | grep -qw seclabel || return 0
  find "$1" -type f -perm -u+x -exec chcon system_u:object_r:bin_t:s0 {} +
}

# install_as NAME archive|file
install_as() {
  lock
  [ ! -e "$directory/$1" ] || return 0
  new=$directory/.new
  rm -rf "$new"
  trap 'rm -rf "$new" "$new.log"' EXIT
  if [ "$2" = archive ]; then unpack "$new" "$1"; else
    chmod 755 "$directory/.file"
    ln "$directory/.file" "$new"
  fi
  expect_processor "$new"
  label_programs "$new"
  durable_rename "$new" "$directory/$1"
}

# inspect NAME PATH... prints a line for each path: "directory", "missing [TOP-LEVEL DIRECTORY]", or "executable" or "file" with
# the first bytes in base64.
inspect() {
  local path file kind below top=("$directory/$1"/*)
  for path in "${@:2}"; do
    file=$directory/$1${path:+/$path}
    if [ -d "$file" ]; then echo directory
    elif [ -f "$file" ]; then
      kind='file'
      [ -z "$(find -H "$file" -perm -u+x)" ] || kind=executable
      echo "$kind $(head -c 4096 "$file" | base64 -w 0)"
    else
      below=''
      if [ ${#top[@]} = 1 ] && [ -e "${top[0]}/$path" ]; then below=${top[0]##*/}; fi
      echo "missing ${below%%$'\n'*}"
    fi
  done
}

# absent PROGRAM... prints those that a service would not find.
absent() {
  local program PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin
  for program; do type -P -- "$program" >/dev/null || echo "$program"; done
}

# Renaming first makes the removal atomic.
remove() {
  rm -rf "$root/.removed"
  [ ! -e "$directory" ] || mv -T "$directory" "$root/.removed"
  rm -rf "$root/.removed"
}

case $verb in
  list) list ;;
  write) write "$3" "$4" ;;
  read) read_piece "$3" "$4" ;;
  seal) seal "$3" ;;
  receive) receive "$3" ;;
  send) cat "$directory/.file" ;;
  install) install_as "$3" "$4" ;;
  inspect) inspect "${@:3}" ;;
  absent) absent "${@:2}" ;;
  remove) remove ;;
esac
