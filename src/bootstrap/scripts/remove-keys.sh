#!/bin/sh
# remove-keys.sh CLUSTER_NAME: removes the keys of the members and of replication from the login user's authorized_keys.
set -eu
export LC_ALL=C
for file in ~/.ssh/authorized_keys ~/.ssh/authorized_keys.d/flotilla; do
  [ -f "$file" ] || continue
  file=$(readlink -f "$file")
  # The operator's own key is in this file, so a full disk or a power cut must not truncate it.
  durable_write "$file" sed -E "/^[^#].* (flotilla $1 [^ ]+|flotilla-replication)[[:space:]]*\$/d" "$file"
done
