# shellcheck shell=bash disable=SC2154,SC2034 # the variables are shared with btrfs-copy.sh
# Recognizes a dataset that has not changed since its last snapshot. btrfs-copy.sh begins with these functions, so that such a run
# ends before bash has read the rest.
#
# $BACKUP_LOCK.current has the name and the generation of that snapshot (0 until it is needed), the uptime until which the standby is not
# asked for it again, and a fingerprint of the settings.

connection=flotilla-replication-${BACKUP_COPY:-}-${BACKUP_NEWEST:-} # the unit that keeps a login to the standby open

read_fingerprint() { # A restore replaces the subvolume, and pins reach the standby only with a snapshot.
  fingerprint="$(stat -c %d:%w "$directory") $connection ${BACKUP_MOUNTS:-}:${BACKUP_PINNED:-}"
}

read_uptime() { IFS=. read -r uptime _ </proc/uptime; }

# The generation of a subvolume is the last transaction that changed its data or metadata. find-new first writes the cached and
# mapped pages, and commits.
read_generation() { # SUBVOLUME. Sets $found.
  found=$(btrfs subvolume find-new "$1" 9223372036854775807) && found=${found##* }
}

# `show` reads every subvolume of the pool, so a changed dataset is first recognized by the present generation of its snapshot.
# That may be later than the one at its creation, and so cannot prove that nothing has changed.
learn_generation() { # GENERATION of the dataset
  local snapshot=$copies/$current/data
  [ -d "$snapshot" ] && read_generation "$snapshot" && (($1 <= found)) || return
  [[ $(btrfs subvolume show "$snapshot") =~ Gen\ at\ creation:[[:space:]]*([0-9]+) ]] || return
  generation=${BASH_REMATCH[1]} trusted_until=0
}

is_unchanged() {
  local recorded found marker path paths
  [[ -n ${BACKUP_FREQUENT:-} && ${BACKUP_STOPPED:-} != yes && -s $BACKUP_LOCK.current ]] || return
  read -r current generation trusted_until recorded <"$BACKUP_LOCK.current" || return
  # The service may be writing to another file system, which a full run reports.
  IFS=: read -ra paths <<<"${BACKUP_MOUNTS:-}"
  for path in "${paths[@]}"; do [ "$path" -ef "$directory$path" ] || return; done
  [[ $(</proc/self/mountinfo) != *" $directory/"* ]] || return
  read_generation "$directory" || return
  marker=$found is_flushed=yes
  [ "$generation" != 0 ] || learn_generation "$marker" || return
  [ "$marker" -le "$generation" ] && read_fingerprint && [ "$fingerprint" = "$recorded" ] || return
  # This run counts as a backup, but an idle dataset must not cause a write every few seconds.
  if ! read_stamp || ((stamp_until < ${EPOCHREALTIME/./} / 1000)); then advance_stamp 60000; fi
}

end_unchanged() {
  settle_stamp 60000
  exit 0
}

# A reboot of the standby ends the login.
is_standby_trusted() { read_uptime && ((uptime < trusted_until)) && [ -S "/run/$connection/ssh" ]; }

record_current() {
  read_uptime
  echo "$current $generation $((uptime + 55)) $fingerprint" >"$BACKUP_LOCK.current"
}
