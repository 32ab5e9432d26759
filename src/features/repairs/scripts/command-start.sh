# shellcheck shell=bash
# The first process of the transient unit of command.sh. It has the service's environment, and passes it on unchanged.

print() { printf '%s\0' "$@"; }

# enter PID IDS COMMAND... prints a command line that takes the namespaces, directories, user and groups of a process. IDS is empty,
# or "UID GID GROUP..." of another user.
enter() {
  local PATH=/usr/sbin:/usr/bin:/sbin:/bin pid=$1 ids=$2 key value uid='' gid groups options=() space
  shift 2
  # The file is read at once. bash would seek back after each line, and the kernel would then generate different text.
  while read -r key value; do
    case $key in
      Uid:) read -r _ uid _ <<<"$value" ;;
      Gid:) read -r _ gid _ <<<"$value" ;;
      Groups:) groups=$value ;;
      NoNewPrivs:) [ "$value" = 0 ] || options+=(--no-new-privs) ;;
    esac
  done <<<"$(<"/proc/$pid/status")"
  [ "$uid" ] || { echo "Error: the main process of the service has ended" >&2 && return 1; }
  [ -z "$ids" ] || read -r uid gid groups <<<"$ids"
  options+=("--regid=$gid")
  if [ "$groups" ]; then options+=("--groups=${groups// /,}"); else options+=(--clear-groups); fi
  options+=("$(type -P nsenter || echo nsenter)" "--target=$pid" --root --wd --preserve-credentials "--setuid=$uid" --uts)
  # nsenter demands one namespace. Of the others, only those that differ: for a PID namespace it forks, and Ctrl-C
  # would then end it before the command.
  for space in mnt:mount ipc net pid cgroup user; do
    [ "/proc/$pid/ns/${space%:*}" -ef "/proc/self/ns/${space%:*}" ] || options+=("--${space#*:}")
  done
  print "$(type -P setpriv || echo setpriv)" "${options[@]}" -- "$@"
}

takes_value() {
  case $1 in
    --detach | --interactive | --tty | --publish-all | --quiet | --rm | --rmi | --replace | --init | --privileged | --read-only | \
      --read-only-tmpfs | --no-healthcheck | --no-hosts | --no-hostname | --oom-kill-disable | --env-host | --http-proxy | \
      --rootfs | --sig-proxy | --tls-verify | --unsetenv-all | --passwd | --disable-content-trust) false ;;
    *) [[ ! $1 =~ ^-[diPqt]+$ ]] ;;
  esac
}

# without KEYS LIST prints the comma-separated LIST without the options that the regular expression KEYS names.
without() {
  local option options kept=''
  IFS=, read -ra options <<<"$2"
  for option in "${options[@]}"; do [[ $option =~ ^($1)(=|$) ]] || kept+=,$option; done
  echo "${kept#,}"
}

# in_container exec|run NAME --pty|--pipe|--copy PID LOCKS COUNT COMMAND... [--OPTION VALUE]... PODMAN... prints the command line of
# Podman. PID is 0 unless the service runs, COMMAND has COUNT words, and PODMAN is the service's ExecStart=. With --copy, COMMAND runs
# on the machine instead: see copy.sh.
in_container() {
  local mode=$1 name=$2 pid=$4 io=(--interactive --detach-keys=) command=("${@:7:$6}") podman=() options=() container='' maps=''
  local access=$3 option value lock given=''
  [ "$3" = --pipe ] || io+=(--tty)
  # podman exec fails while a snapshot has paused the container. Any later pause includes this unit: see pause.sh.
  for lock in $5; do [ ! -e "$lock" ] || flock --shared "$lock" true; done
  shift $((6 + $6))
  while [[ $1 == --* ]]; do
    [ "$1" != --env-file ] || given=$'\n'$(<"$2")
    io+=("$1=$2") && shift 2
  done
  while [ $# -gt 0 ] && [ "$1" != run ]; do podman+=("$1") && shift; done
  shift
  while [[ $1 == -* ]]; do
    option=$1 && shift
    [ "$option" != -- ] || break
    if [[ $option == --*=* ]]; then value=${option#*=} option=${option%%=*}
    elif ! takes_value "$option"; then value=true
    elif [[ $option == -[!-]?* ]]; then value=${option:2} value=${value#=} option=${option:0:2}
    else value=$1 && shift; fi
    # A running service must keep its files, so the new container gets its IDs and changes no owner.
    [ "$pid" = 0 ] || case $option=$value in
      --userns=auto*) maps=yes && continue ;;
      -v=*:*:* | --volume=*:*:*) value=${value%:*}:$(without U "${value##*:}") value=${value%:} ;;
      --mount=*) [[ $value == *type=tmpfs* ]] || value=$(without 'U|chown' "$value") ;;
    esac
    case $option in
      --name) container=$value ;;
      # These would override the file with the user's variables.
      -e | --env) [[ $given == *$'\n'"${value%%=*}="* ]] || options+=("$option=$value") ;;
      --network | --net)
        [[ $value != *:* ]] || value=${value%%:*}:$(without 'alias|ip|ip6|mac' "${value#*:}")
        options+=("--network=${value%:}")
        ;;
      # Podman's DNS also answers to the host name.
      --hostname | -h | --network-alias | --ip | --ip6 | --mac-address | --publish | --publish-all | -p | -[diPqt]*) ;;
      --cidfile | --pidfile | --conmon-pidfile | --sdnotify | --cgroups | --cgroup-parent | --log-driver | --log-opt | --health*) ;;
      --detach | --interactive | --tty | --replace | --restart | --rm | --rmi) ;;
      *)
        options+=("$option=$value")
        # A private SELinux label would lock the service out of its volume.
        [[ ! "$option $value" =~ ^(-v|--volume)\ .*[:,]Z(,|$) ]] || options+=(--security-opt=label=disable)
        ;;
    esac
  done
  if [ $# = 0 ] || [ -z "$container" ]; then
    echo "Error: the unit's ExecStart= is not a podman run with a name and an image" >&2
  elif [ "$access" = --copy ]; then
    if [ "$mode" = run ]; then
      container=$name
      "${podman[@]}" create --quiet "${options[@]}" "--name=$name" "$1" true </dev/null >/dev/null || return
    fi
    print "${command[@]}" "$mode" "/var/tmp/$name" "$container" "${podman[@]}"
  elif [ "$mode" = exec ]; then print "${podman[@]}" exec "${io[@]}" "$container" "${command[@]}"
  else
    if [ "$maps" ]; then
      maps='{{with .HostConfig.IDMappings}}{{range .UIDMap}}--uidmap={{.}} {{end}}{{range .GIDMap}}--gidmap={{.}} {{end}}{{end}}'
      maps=$("${podman[@]}" container inspect --format "$maps" "$container") || return
      for option in $maps; do options+=("$option"); done
    fi
    # The container stays in this unit's cgroup, and its output out of the journal.
    print "${podman[@]}" run "${options[@]}" "--name=$name" --rm --cgroups=split --sdnotify=ignore --no-healthcheck \
      --log-driver=none "${io[@]}" "$1" "${command[@]}"
  fi
}

# In a subshell, so that no variable of the environment is overwritten.
mapfile -d '' flotilla_words < <(if [ "$1" = enter ]; then "$@"; else in_container "$@"; fi)
[ ${#flotilla_words[@]} -gt 0 ] || exit 1
unset PWD OLDPWD
exec "${flotilla_words[@]}"
