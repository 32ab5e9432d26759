umask 077
d=$(mktemp -d @TEMPLATE@) || exit 1
trap 'rm -rf "$d"' EXIT
while read -r name size; do
  case $name in */*) mkdir -p "$d/${name%/*}" ;; esac
  head -c "$size" >"$d/$name" || exit 1
done
echo "$d"
@COMMAND@
