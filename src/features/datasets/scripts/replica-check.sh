# shellcheck shell=sh
# Checks a replica on its standby, where no cache of the source can hide damage. Backups continue meanwhile.
# A damaged replica is set aside, so anything short of proof is an error and not a result.

report() {
  echo "$1"
  exit 0
}

# restic_examine REPOSITORY
restic_examine() {
  recover_replica "$1"
  cd "$1" || exit
  # A replica without this mark may have files that are only in memory.
  [ -e .committed ] || sync -f .
  # restic creates the key just before the configuration.
  [ -s config ] || [ -z "$(stored_files keys)" ] || sleep 5
  [ -e config ] || [ -n "$(stored_files keys snapshots)" ] || report empty
  if [ "$(tr -d '\0' <config | wc -c)" -lt 32 ] || [ -z "$(stored_files keys)" ]; then report "damaged: its configuration or key is missing"; fi
  has_latest_snapshot "$1" || report "damaged: its latest snapshot is missing"
  corrupt=$(stored_files keys snapshots index data | corrupt_files)
  [ -z "$corrupt" ] || report "damaged: $(echo "$corrupt" | sed 1q) is corrupt"
  [ -z "$password" ] || check_references
  [ -n "$(stored_files snapshots)" ] || report empty
}

# Nothing refers to a snapshot, so restic cannot miss one, and would restore an older one instead.
has_latest_snapshot() (
  enter_replica "$1"
  [ ! -s .committed ] || stored_files snapshots | grep -qxFf .latest || stored_files snapshots | grep -qvxFf .committed
)

# Finds missing files. restic gets its own copy of the snapshots, because every backup forgets one.
check_references() {
  need_restic
  view=$(mktemp -d /run/flotilla-replica-check.XXXXXX)
  trap 'rm -rf "$view"' EXIT
  indexes=$(stored_files index)
  ln -s "$PWD/config" "$PWD/keys" "$PWD/index" "$PWD/data" "$view"
  [ ! -d snapshots ] || cp -r snapshots "$view"
  if output=$(RESTIC_PASSWORD=$password restic --repo="$view" check --no-lock --no-cache 2>&1); then return; fi
  [ -z "$(echo "$indexes" | without "$(stored_files index)")" ] || fail backup-interrupted "the replica was pruned during its check"
  case $output in
    *'repository contains errors'* | *'LoadIndex returned errors'* | *'config or key'*'is damaged'* | *'nonce is invalid'*)
      report "damaged: restic check found errors" ;;
    *) fail backup-failed "$(echo "$output" | tail -n 3)" ;;
  esac
}

# btrfs_examine DIRECTORY NUMBER reads the latest snapshot of that standby assignment, which makes btrfs verify its checksums.
btrfs_examine() {
  latest=$(find "$1" -mindepth 1 -maxdepth 1 -name "[0-9]*_*_$2_????-*" | sort | tail -n 1)
  [ -n "$latest" ] || report empty
  exec 7<"$latest"
  flock -s 7
  [ -d "$latest" ] || fail backup-interrupted "the snapshot was pruned during its check"
  [ "$(stat -c %i "$latest/data" 2>/dev/null)" = 256 ] || report "damaged: its latest snapshot is missing"
  property=$(btrfs property get -t subvol "$latest/data" ro)
  [ "$property" = ro=true ] || report "damaged: its latest snapshot was made writable"
  if output=$(btrfs -q send "$latest/data" 2>&1 >/dev/null); then return; fi
  case $output in
    *'Input/output error'* | *'needs cleaning'*) report "damaged: its latest snapshot cannot be read" ;;
    *) fail backup-failed "$output" ;;
  esac
}

# examine METHOD PATH NUMBER prints "intact", "empty" or "damaged: REASON". Descriptor 5 has restic's password, if that is known.
examine() {
  export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
  password=$(cat <&5)
  renice -n 10 $$ >/dev/null
  # An unmounted disk must not pass for a lost replica.
  ! is_unmounted "$2" || fail backup-unreachable "the file system of $2 is not mounted"
  [ -d "$2" ] || report empty
  "$1_examine" "$2" "$3"
  report intact
}

# replica_end METHOD PATH prints "CLOCK SECONDS" for the times at which snapshots arrived or were confirmed. The standby's clock
# may have lagged, so the sender's counts too. Descriptor 5 is as for examine.
replica_end() {
  export LC_ALL=C
  password=$(cat <&5)
  [ ! -d "$2" ] || "$1_times" "$2"
}

btrfs_times() {
  # A snapshot with neither a stamp nor a confirmation may have been current for any time.
  find "$1/" -ignore_readdir_race -mindepth 1 -maxdepth 1 -name '[0-9]*' -printf '%f_%Ts_%Cs\n' | sort | tail -n 1 |
    awk -F_ 'NF == 9 { print $4, $8, $9 }' | while read -r taken arrived confirmed; do
      echo "standby $confirmed"
      echo "sender $(($(date -d "$taken" +%s) + (confirmed > arrived ? confirmed - arrived : 0)))"
    done
}

restic_times() {
  [ -d "$1/snapshots" ] || return 0
  find "$1/snapshots/" -ignore_readdir_race -mindepth 1 -maxdepth 1 -name '[0-9a-f][0-9a-f][0-9a-f]*' -printf 'standby %C@\n'

  # If restic fails, the times above stand, and examine finds the cause.
  [ -z "$password" ] || RESTIC_PASSWORD=$password timeout 20 restic --repo="$1" snapshots --no-lock --no-cache --json |
    grep -o '"time":"[^"]*' | cut -d'"' -f4 | date -f - '+sender %s'
}

is_unmounted() {
  while [ -n "$1" ] && ! mountpoint -q "$1"; do
    ! has_mount_unit "$1" || return 0
    set -- "${1%/*}"
  done
  return 1
}

# flush_replica REPOSITORY serves units that do not commit their snapshots.
flush_replica() {
  rm -f "$1/.committed"
  sync -f "$1"
}
