# shellcheck shell=sh
# Replaces the user's authorized_keys with the standard input.
umask 077
mkdir -p ~/.ssh
# If the file is a link, its target is written, because `mv` would replace the link.
file=$(readlink -f ~/.ssh/authorized_keys) bytes=@BYTES@
cat >"$file.new"
# A channel that opens too late, or a lost connection, looks like the end of the input.
if [ "$(wc -c <"$file.new")" -ne "$bytes" ]; then
  rm "$file.new"
  echo "the transfer was incomplete" >&2
  exit 1
fi
[ ! -e "$file" ] || chmod --reference="$file" "$file.new"
durable_rename "$file.new" "$file"
