# shellcheck shell=sh
# Makes the restic repository on a standby survive a power cut. restic never syncs over SFTP, and a single torn index makes every
# snapshot unreadable. Its files are immutable and named by their SHA-256, so none of this needs the password.
#
# In the repository, .committed lists the files that are known to be on the disk, and .latest the snapshots that were added last.
# .retained keeps the committed files during a prune.

# Prints those of the files on standard input whose contents do not match their names. A file that was deleted meanwhile is not one.
corrupt_files() {
  names=$(cat)
  { printf '%s\n' "$names" | xargs -r sha256sum 2>/dev/null || true; printf '%s\n' "$names"; } |
    awk 'NF == 2 && $1 == substr($2, length($2) - 63) { intact[$2] } NF == 1 && !($1 in intact)' |
    while read -r name; do
      # A sha256sum that was killed must not condemn all remaining files.
      [ "$(sha256sum "$name" 2>/dev/null)" = "${name##*/}  $name" ] || [ ! -e "$name" ] || echo "$name"
    done
}

# stored_files DIRECTORY... omits the temporary files of uploads.
stored_files() {
  for folder; do
    [ ! -d "$folder" ] || find "$folder" -ignore_readdir_race -type f -regextype posix-extended -regex '[.a-z0-9/]*/[0-9a-f]{64}'
  done
}

committed_files() { [ ! -e .committed ] || cat .committed; }

# without LIST omits the lines of LIST from standard input.
without() { { printf '%s\n' "$1" -; cat; } | awk 'is_input && NF && !($0 in listed); $0 == "-" { is_input = 1 } { listed[$0] }'; }

# Snapshots refer to indexes, and those to data. Deletion in this order can be interrupted at any point.
repository_files() { stored_files snapshots index data; }

enter_replica() {
  cd "$1" || exit
  exec 8<.
  flock 8
}

# Returns to the last commit, unless somebody has pruned the repository by hand since then.
roll_back() {
  [ -s .committed ] || return 0
  for name in $(stored_files .retained); do [ -e "${name#*/}" ] || ln "$name" "${name#*/}"; done
  [ -z "$(grep -v ^snapshots/ .committed | without "$(repository_files)")" ] || return 0
  stored_files snapshots | grep -qxFf .committed || return 0
  repository_files | without "$(committed_files)" | xargs -r rm -f
  sync -f .
  echo "discarded an incomplete transfer in $PWD" >&2
}

# recover_replica REPOSITORY undoes a transfer that a power cut has torn.
recover_replica() (
  [ -d "$1" ] || exit 0
  enter_replica "$1"
  stored_files locks | corrupt_files | xargs -r rm -f
  [ ! -s .committed ] || [ -z "$(repository_files | without "$(committed_files)" | corrupt_files)" ] || roll_back
)

# commit_replica REPOSITORY REASON verifies and syncs the new files. REASON is "snapshot" or "prune".
commit_replica() (
  enter_replica "$1"
  files=$(repository_files)
  added=$(echo "$files" | without "$(committed_files)")
  corrupt=$(echo "$added" | corrupt_files)
  if [ -n "$corrupt" ]; then
    roll_back
    fail backup-damaged "$1/$(echo "$corrupt" | sed 1q) on the standby is corrupt"
  fi
  case $2:$added in prune:* | *:snapshots/*) ;; *) fail backup-failed "the standby has lost the snapshot" ;; esac
  # A forgotten snapshot must not return without its data.
  [ "$2" != prune ] || sync -f .
  # Syncing the whole file system would also wait for the writes of other services.
  echo "$added" | sed 'p; s|/[^/]*$||' | sort -u | xargs sync -d config keys/* keys data ..
  [ "$2" = prune ] || durable_write .latest echo "$(echo "$added" | grep ^snapshots/)"
  durable_write .committed echo "$files"
  rm -rf .retained
)

# retain_replica REPOSITORY. A prune deletes files as soon as it has uploaded their replacements, which are not yet on the disk.
retain_replica() (
  enter_replica "$1"
  rm -rf .retained
  mkdir .retained
  cp -al data index .retained
  sync -f .
)
