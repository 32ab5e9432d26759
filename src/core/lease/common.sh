exec {quiet}<> <(:)                        # a pipe that nobody writes to: read -t on it sleeps without a fork

clock() {                                  # now
  local s c
  IFS='. ' read -r -u 3 s c _ 3</proc/uptime # saving and restoring stdin would double the system calls
  now=$((10#$s$c))
}

mounted() {                                # whether something is mounted at path $1, as PID 1 sees it; which: $root of device $dev
  local IFS=$'\n' lines at=${1// /\\040}
  mapfile -t lines </proc/1/mountinfo      # read is slow on it, line by line
  [[ $'\n'"${lines[*]}" =~ $'\n'[0-9]+\ [0-9]+\ ([0-9:]+)\ ([^\ ]+)\ "$at"\  ]] && dev=${BASH_REMATCH[1]} root=${BASH_REMATCH[2]%/}
}

logins() {                                 # the cgroups of the login sessions that the unit of note $1 may have opened: $scopes
  local - ways= since= c id k v service at leader
  scopes=()
  { read -r ways; read -r since; } <"$1"
  [[ $ways == *" pam="* ]] || return
  set +f
  for c in /sys/fs/cgroup/{unified/,}user.slice/*/session-*.scope; do
    id=${c##*/session-} service= at= leader=
    while IFS='=' read -r k v; do
      case $k in SERVICE) service=${v//[!A-Za-z0-9_.-]/_} ;; MONOTONIC) at=$v ;; LEADER) leader=$v ;; esac
    done </run/systemd/sessions/${id%.scope}
    [[ "$ways " == *" pam=$service "* ]] && ((${at:-since + 1} > since)) && read -r _ v <$c/cgroup.events && ((v)) &&
      ! foreign $c "$leader" "${1##*/}" && scopes+=($c)
  done
  ((${#scopes[@]}))
} 2>/dev/null

foreign() {                                # whether the session in cgroup $1, which pid $2 opened, is certainly not that of unit $3
  local pids name parent groups=
  mapfile -t pids <$1/cgroup.procs
  if [[ " ${pids[*]} " == *" $2 "* ]] && read -r _ name _ parent _ </proc/$2/stat; then
    [ "$name" = "(login)" ] && return 0    # somebody at the console
    [[ $parent =~ ^[0-9]+$ ]] && ((parent > 1)) && read -r -d '' groups </proc/$parent/cgroup
    [[ $groups && $groups != *"$3"* ]] && return 0
  fi
  pids=("${pids[@]/#//proc/}")             # or one of its processes was started by another service that is still active
  find /run/systemd/units -name 'invocation:*.service' ! -name "invocation:${3//\\/\\\\}" -printf 'INVOCATION_ID=%l\n' |
    grep -qzxFf - "${pids[@]/%//environ}" /dev/null
}
