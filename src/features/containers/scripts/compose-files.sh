# shellcheck shell=sh
# The functions of compose.sh for files of the project that are private, or that several mounts show. COPY is a path in the dataset.

# marker_of KIND COPY
marker_of() { echo "$(dataset_of "$2")/$1-$(digest_of "$2")"; }

# lock_files COPY. Containers start in parallel, and their relative mounts may overlap.
lock_files() {
  case ${is_locked:-}:$1 in :*/directories*) is_locked=yes ;; *) return 0 ;; esac
  exec 7>"${RUNTIME_DIRECTORY%/*}/@$(digest_of "$(dataset_of "$1")").lock"
  flock 7
}

# known_versions COPY prints the checksums that any mount has delivered last, and those that an import has settled.
known_versions() (
  top=$(dataset_of "$1") outer=$1
  look_up() { [ ! -e "$1" ] || name=$2 awk 'substr($0, 67) == ENVIRON["name"] { print $1 }' "$1"; }
  record=$(marker_of shipped "$1")
  [ ! -e "$record" ] || cat "$record"
  look_up "$top/imported.sha256" "${1#"$top"/}"
  while [ "${outer#"$top"/directories/}" != "$outer" ]; do
    outer=${outer%/*}
    flat=$(printf %s "${outer#"$top"/directories}" | sed 's|^/||; s/[+,]/,&/g; s|/|+|g')
    look_up "$top/shipped/${flat:-.}.sha256" ".${1#"$outer"}"
  done
)

# is_outdated COPY FORMER WANTED FOUND compares the checksums of the last release, of this one, and of the copy; - is no file.
# It ends the script if both the release and a container have changed the file.
is_outdated() {
  [ "$4" != "$3" ] || return 1
  [ "$4" != "$2" ] || return 0
  known=$(known_versions "$1")
  case $known in *"$3"*) return 1 ;; *"$4"*) return 0 ;; esac
  fail "the release changes $1, but so has a container: make the two files equal, or undo the change"
}

# make_directory COPY is like mkdir -p, but a new directory gets the owner of its parent.
make_directory() {
  [ -d "$1" ] || (descend "$1" inherit)
}

# as_reader WRITABLE FUNCTION COPY ARGUMENT... prepares a read-only mount at or below a path to which another mount writes.
# The writer decides on the owner, so if the reader comes first, that path is marked for `adopt`.
as_reader() {
  writable=$1
  shift
  lock_files "$writable"
  [ -e "$writable" ] || durable_write "$(marker_of unowned "$writable")" true
  "$@"
}

is_unowned() { [ -z "${writable:-}" ] && [ -e "$(marker_of unowned "$1")" ]; }

# adopt COPY OWNER
adopt() {
  open_file "$1"
  if [ -d /proc/self/fd/6 ]; then chown -hR --from=0:0 "$2" /proc/self/fd/6/.; else chown --from=0:0 "$2" /proc/self/fd/6; fi
  rm "$(marker_of unowned "$1")"
}

shared_directory() {
  expect_in_dataset "$1"
  [ ! -e "$1" ] || return 0
  expect_new "$1"
  make_directory "$1"
}

# expect_shared COPY. Certbot, for one, publishes its files as links.
expect_shared() {
  expect_no_link "$writable"
  case $(realpath -m "$1") in "$(realpath -m "$writable")"/*) ;; *) fail "$1 is behind a symbolic link that leaves $writable" ;; esac
  [ -e "$1" ] || fail "$1 does not exist yet: add it to the project, or wait with depends_on for the service that writes it"
}

# shared_file takes the arguments of data_file. An empty file in a directory could keep the writer from generating the real one.
shared_file() {
  if [ "$1" != "$writable" ] && { [ ! -f "$3" ] || [ -L "$1" ]; }; then expect_shared "$1"; else data_file "$@"; fi
}

# volume_owner IMAGE. Images of databases start as root, and switch to the user who owns their VOLUME.
volume_owner() (
  # shellcheck disable=SC2016 # a Go template
  paths=$(podman image inspect --format '{{range $path, $_ := .Config.Volumes}}{{println $path}}{{end}}' "$1")
  [ -n "$paths" ] || { echo 0 && exit; }
  root=$(podman image mount "$1")
  trap 'podman image unmount "$1" >/dev/null' EXIT
  printf '%s\n' "$paths" | while IFS= read -r path; do
    path=$(in_image "$root" "$path")
    [ ! -e "$path" ] || stat -c %u:%g "$path"
  done | grep -m 1 -v '^0:' || echo 0
)

# own_file PATH --image=IMAGE USER [LATER] gives a file of root to USER, or with - to the image's user. If that is root, who can read
# it anyway, it goes to the user to which the container switches later.
own_file() {
  [ "$(stat -Lc %u "$1")" = 0 ] || return 0
  cache=$RUNTIME_DIRECTORY/@owner
  if [ ! -s "$cache" ]; then
    owner=$(owner_in "${2#--image=}" "${3#-}")
    [ "$3:${owner%:*}" != -:0 ] || owner=${4:-$(volume_owner "${2#--image=}")}
    echo "$owner" >"$cache"
  fi
  chown "$(cat "$cache")" "$1"
}

# open_file COPY opens it as descriptor 6, which a running container cannot replace with a link.
open_file() {
  expect_no_link "$1"
  [ -f "$1" ] || [ -d "$1" ] || fail "$1 is missing, or is a special file"
  exec 6<"$1"
  expect_opened 6 "$1"
}

# make_private takes the arguments of own_file, for a file in the dataset. An imported file keeps its owner and mode.
make_private() {
  top=$(dataset_of "$1")
  if [ -L "$1" ] || grep -s . "$top/imported.sha256" | cut -c67- | grep -qxF "${1#"$top"/}"; then return; fi
  open_file "$1"
  own_file /proc/self/fd/6 "$2" "$3" "${4:-}"
  marker=$(marker_of private "$1")
  [ -e "$marker" ] || { chmod go= /proc/self/fd/6 && printf '%s\n' "$1" >"$marker" && sync -d "$marker"; }
}

# make_public COPY undoes that, when the project's file is no longer private.
make_public() {
  marker=$(marker_of private "$1")
  [ -e "$marker" ] || return 0
  [ -L "$1" ] || [ ! -e "$1" ] || { open_file "$1" && chmod go+rX /proc/self/fd/6; }
  rm "$marker"
}
