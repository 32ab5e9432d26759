# shellcheck shell=sh
# install-node.sh PATH SHA256, with the compressed program on stdin. The present Node stays unless the new one runs.
umask 022
trap 'rm -f "$1.new"' EXIT
mkdir -p "${1%/*}"
gunzip >"$1.new"
[ "$(sha256sum <"$1.new" | cut -c1-64)" = "$2" ] || { echo 'the copy has a wrong checksum' >&2; exit 1; }
chmod 755 "$1.new"
"$1.new" --version >/dev/null
durable_rename "$1.new" "$1"
durable_write "$1.sha256" echo "$2"
