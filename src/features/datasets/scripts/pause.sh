# shellcheck shell=sh disable=SC3013 # dash and bash have -ef
# Pauses a service with the cgroup freezer. Clients wait meanwhile, and no connection is closed.

# Prints the processes of containers that can write to the dataset. Docker runs them outside the cgroup of their service.
find_containers() {
  point=$(find_mounts -o TARGET -T "$BACKUP_DIRECTORY" | tail -n 1) real=$(readlink -f "$BACKUP_DIRECTORY")
  top=$(find_mounts -o FSROOT -T "$BACKUP_DIRECTORY" | tail -n 1) device=$(find_mounts -o MAJ:MIN -T "$BACKUP_DIRECTORY" | tail -n 1 | tr -d ' ')
  (set +f; grep -sHF " $device " /proc/[0-9]*/mountinfo || true) | below=${top%/}${real#"${point%/}"}/ awk '
    { root = $4 "/"; gsub(/\\040/, " ", root); split($1, part, "/") }
    $6 ~ /^rw/ && index(root, ENVIRON["below"]) == 1 && !seen[part[3]]++ { print part[3] }' |
    while read -r process; do [ "/proc/$process/root" -ef / ] || echo "$process"; done
}

# find_writers PATH prints the processes that have a file below the directory open for writing, or mapped.
find_writers() (
  set +f
  below=$(readlink -f "$1")/
  export below
  {
    grep -sH ' rw.s ' /proc/[0-9]*/maps || true
    find /proc/[0-9]*/fd -lname '/*' -perm -200 -printf '%p %l\n' 2>/dev/null || true
  } | awk 'index($0, " " ENVIRON["below"]) { split($1, part, "/"); if (!seen[part[3]]++) print part[3] }'
)

# Freezes the service $BACKUP_TAG and the other writers of its data, until `resume` or for at most a minute.
# sshd is never frozen, because it carries the machine's lease.
pause() {
  service=$(systemctl show -P ControlGroup -- "$BACKUP_TAG.service") hierarchy=$(findmnt -nt cgroup2 -o TARGET | sed 1q) frozen=''
  # A writer may have ended meanwhile.
  others=$({ find_containers; each_path find_writers; } | sed 's|.*|/proc/&/cgroup|' | { xargs -r grep -sh '^0::' || true; } | cut -c4-)
  exec 6>>"/run/$BACKUP_TAG-pause"
  flock 6
  # A command of flotillactl exec or run may open a file at any time. One that starts in a container from now on waits for the lock.
  for other in $(systemctl show -P PropagatesStopTo -- "$BACKUP_TAG.service"); do
    case $other in flotilla-command-*) others=$(echo "$others"; systemctl show -P ControlGroup -- "$other") ;; esac
  done
  own=$(sed -n 's/^0:://p' /proc/self/cgroup)
  for group in $(printf '%s\n' "$service" "$others" | sort -u); do
    case $own/ in "${group%/}"/*) continue ;; esac
    case $group in /init.scope | */ssh.service | */sshd.service | */ssh*@*.service) continue ;; esac
    [ ! -d "$hierarchy$group" ] || frozen="$frozen $hierarchy$group"
  done
  [ -n "$frozen" ] || { exec 6>&-; return 0; }
  # A unit of its own thaws the cgroups when the lock is released, so they do not stay frozen if this unit is killed.
  # shellcheck disable=SC2016
  systemd-run --quiet --collect --description="End of the pause of $BACKUP_TAG" -p LogLevelMax=notice -p DefaultDependencies=no \
    --setenv="FROZEN=$frozen" sh -c 'exec 6>>"$0"; flock -w 60 6; for group in $FROZEN; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done; touch "$0"' \
    "/run/$BACKUP_TAG-pause" 6>&-
  # Health checks that fail until this time do not count. That unit corrects it.
  touch -d "@$(($(date +%s) + 60))" "/run/$BACKUP_TAG-pause"
  paused_at=$(date +%s%N)
  for group in $frozen; do [ ! -d "$group" ] || echo 1 >"$group/cgroup.freeze"; done
  for group in $frozen; do
    while grep -qsx 'frozen 0' "$group/cgroup.events"; do
      [ $(($(date +%s%N) - paused_at)) -lt 10000000000 ] || fail backup-no-pause "$group did not freeze within 10 s"
      sleep 0.002
    done
  done
}

resume() {
  [ -n "${frozen:-}" ] || return 0
  thawed=''
  for group in $frozen; do ! grep -qsx 0 "$group/cgroup.freeze" || thawed=yes; done
  for group in $frozen; do [ ! -d "$group" ] || echo 0 >"$group/cgroup.freeze"; done
  frozen=''
  exec 6>&-
  [ -z "$thawed" ] || fail backup-no-pause "the service restarted, or the pause exceeded 60 s: large files that change belong in the pool"
  echo "paused $BACKUP_TAG for $((($(date +%s%N) - paused_at) / 1000000)) ms"
}
