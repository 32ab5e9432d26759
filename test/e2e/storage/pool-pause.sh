# shellcheck shell=bash disable=SC2317 # btrfs-copy.sh calls the stand-ins
# The machine of pool-pause.test.ts: a dataset on btrfs, a cgroup for each of its processes, and stand-ins for systemd's programs.

export BACKUP_DIRECTORY="$ROOT/my disk/my data" BACKUP_LOCK=$ROOT/lock
GROUPS_PATH=$(findmnt -fnt cgroup2 -o TARGET)/$BACKUP_TAG
export GROUPS_PATH

btrfs() {
  [ "$2" != snapshot ] || eval "${MEANWHILE:-}"
  command btrfs "$@"
}

mount -t tmpfs none /run
mount -t tmpfs none "$ROOT"
truncate -s 256M "$ROOT/image"
mkfs.btrfs -q "$ROOT/image" >/dev/null
mount -o loop,X-mount.mkdir "$ROOT/image" "${BACKUP_DIRECTORY%/*}"
btrfs -q subvolume create "$BACKUP_DIRECTORY"
echo data >"$BACKUP_DIRECTORY/file"

remove_groups() {
  echo 1 >"$GROUPS_PATH/cgroup.kill"
  until grep -q 'populated 0' "$GROUPS_PATH/cgroup.events"; do sleep 0.05; done
  rmdir "$GROUPS_PATH"/*/ "$GROUPS_PATH"
}
trap remove_groups EXIT

start() { # GROUP COMMAND...
  mkdir -p "$GROUPS_PATH/$1"
  "${@:2}" <&0 >/dev/null &
  echo $! >"$GROUPS_PATH/$1/cgroup.procs"
  disown
}

await_ready() { until rm "$ROOT/ready" 2>/dev/null; do sleep 0.05; done; }

start_mapper() { # GROUP FILE. It keeps no descriptor.
  start "$1" python3 -c 'import mmap, os, sys, time
page = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
os.closerange(3, 10)
open(sys.argv[2], "w").close()
time.sleep(600)' "$2" "$ROOT/ready"
  await_ready
}

start_container() { # GROUP rw|ro. It has a root directory of its own, and no open file.
  mkdir -p "$ROOT/$1/data"
  # shellcheck disable=SC2016 # for the inner shell
  start "$1" unshare --mount sh -ec 'mount --bind -o "$1" "$BACKUP_DIRECTORY" "$0/data"; exec python3 -c "$2" "$0" "$ROOT/ready"' \
    "$ROOT/$1" "$2" 'import os, sys, time
os.chdir(os.path.dirname(sys.argv[2]))
os.chroot(sys.argv[1])
open("ready", "w").close()
time.sleep(600)'
  await_ready
}

list_frozen() { { grep -lx 1 "$GROUPS_PATH"/*/cgroup.freeze || true; } | awk -F/ '{ print $(NF - 1) }'; }

await_thaw() {
  local deadline=$((SECONDS + 50))
  while [ -n "$(list_frozen)" ]; do ((SECONDS < deadline)) && sleep 0.05 || return; done
}

systemctl() {
  case ${*: -1} in
    flotilla-command-1) echo "/$BACKUP_TAG/flotilla-command-1" ;;
    *) printf '%s\n' "ControlGroup=/$BACKUP_TAG/service" "PropagatesStopTo=other.service flotilla-command-1" ;;
  esac
}

systemd-run() {
  until [ "$1" = bash ]; do shift; done
  mkdir /run/flotilla-pauses
  setsid -f "$@" &>/dev/null 6>&-
}

export -f list_frozen await_thaw systemctl systemd-run btrfs

snapshot_with() { MEANWHILE="{ $1; } >&2" bash -c "$SCRIPT" btrfs-copy.sh snapshot 2>&1; } # COMMANDS that run during the pause
