umask 022
mkdir -p @RELEASES@ && cd @RELEASES@
rm -rf "$1.new"
# On a full disk, tar reports every file.
errors=$({ mkdir "$1.new" && tar -xf - -C "$1.new" --no-same-owner; } 2>&1) || {
  rm -rf "$1.new"
  echo "cannot unpack the release in @RELEASES@: $errors" | head -n 1 >&2
  exit 1
}
rm -rf "$1"; durable_rename "$1.new" "$1"
now=$(readlink current || :)
for d in @RELEASE_ENTRIES@; do case $d in "$1" | "$now") ;; *) rm -rf "$d" ;; esac; done
