# shellcheck shell=bash
# Lets btrfs-copy.sh replicate between two plain directories, without root. bash reads this file as BASH_ENV.
# A snapshot is a copy, a stream is an archive, and the test writes the dataset's generation to $ROOT/generation.

btrfs() {
  case $* in
    'subvolume find-new '*/data\ *) echo "transid marker was $(<"$3/../generation")" ;;
    'subvolume find-new '*) echo "transid marker was $(<"$ROOT/generation")" ;;
    'subvolume show '"$ROOT"/standby*) ;;
    'subvolume show '*) echo "Gen at creation: $(<"$3/../generation")" ;;
    'subvolume list '*) [ ! -e "$ROOT/unlistable" ] || { echo "ERROR: cannot list" >&2 && return 1; } ;;
    'subvolume snapshot -r '*) cp -a "$4" "$5" && cp "$ROOT/generation" "$5/.." ;;
    'subvolume snapshot '*) cp -a "$3" "$4" ;;
    'subvolume delete '*) rm -r "${@:3}" ;;
    '-q send '*) tar -c -C "${*: -1}/.." data ;;
    *) return 1 ;;
  esac
}

flock() { if [ "${2:-}" = setpriv ]; then tar -x -C "$1"; else command flock "$@"; fi; }

stat() {
  case $* in
    '-f -c %T '*) echo btrfs ;;
    '-c %u '*) echo 0 ;;
    '-c %i '*) echo 256 ;;
    *) command stat "$@" ;;
  esac
}

ssh() {
  until [ "$1" = root@standby ]; do shift; done
  printf '\0'
  read -ra words <<<"${*:3}"
  BACKUP_DIRECTORY=$ROOT/standby bash "$ROOT/receiver.sh" serve "${words[@]}"
}

sync() { :; }
systemctl() { :; }
systemd-run() { :; }
