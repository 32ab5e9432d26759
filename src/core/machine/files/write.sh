set -u
modes=() paths=() news=()
drop() { rm -f -- "${news[@]}"; echo "$1" >&2; exit 1; }
while read -r mode size path && [ "$mode" != end ]; do
  new=${path%/*}/.${path##*/}.new
  modes+=("$mode") paths+=("$path") news+=("$new")
  umask 022
  [ -d "${path%/*}" ] || mkdir -p -- "${path%/*}" || drop "$path"
  umask 077
  head -c "$size" >"$new" && chmod -- "$mode" "$new" || drop "$path"
done
[ "$mode" = end ] && sync -d -- "${news[@]}" || drop "the file transfer was interrupted"
for i in "${!news[@]}"; do mv -fT -- "${news[i]}" "${paths[i]}" || drop "${paths[i]}"; paths[i]=${paths[i]%/*}/; done
sync -d -- "${paths[@]}"
