umask 022
mkdir -p @RELEASES@ && cd @RELEASES@
rm -rf "$1.new" && mkdir "$1.new" && tar -xf - -C "$1.new" --no-same-owner
rm -rf "$1"; durable_rename "$1.new" "$1"
now=$(readlink current || :)
for d in *; do case $d in current | "$1" | "$now") ;; *) rm -rf "$d" ;; esac; done
