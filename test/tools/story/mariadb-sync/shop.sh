#!/bin/bash
# shop.sh install | serve | list: MariaDB, and an application that stores an upload and then a row that refers to it.
set -euo pipefail
data=/var/lib/shop/mysql uploads=/srv/uploads
settings=(--user=root --datadir="$data" --innodb-log-file-size=8M --innodb-buffer-pool-size=32M --innodb-use-native-aio=0)
# The default of 8 TB exceeds the address space of user-mode-linux.
settings+=(--loose-innodb-buffer-pool-size-max=32M)

install() {
  [ ! -e $data.installed ] || return 0
  rm -rf $data
  mariadb-install-db "${settings[@]}" --skip-test-db >/dev/null
  touch $data.installed
  sync -f $data
}

# Acknowledges as sync-writer.pl does.
take_orders() {
  local process=$((${EPOCHREALTIME/./} / 1000)) number=0 order
  until [ -S /run/mysqld/mysqld.sock ]; do sleep 0.2; done
  coproc mariadb --unbuffered --skip-column-names --skip-reconnect
  echo 'CREATE DATABASE IF NOT EXISTS shop; CREATE TABLE IF NOT EXISTS shop.orders (id CHAR(32) PRIMARY KEY);' >&"${COPROC[1]}"
  while sleep 0.2; do
    order=$process-$((++number))
    echo "$order" >"$uploads/$order"
    sync "$uploads/$order" $uploads
    echo "INSERT INTO shop.orders VALUES ('$order'); SELECT 1;" >&"${COPROC[1]}"
    read -r -u "${COPROC[0]}"
    echo "$((${EPOCHREALTIME/./} / 1000)) $order" >>/run/rig/acknowledged
  done
}

serve() {
  take_orders &
  exec mariadbd "${settings[@]}" --skip-networking --innodb-flush-log-at-trx-commit=1
}

# Prints the upload of each row, and fails if one is missing.
list() { mariadb --skip-column-names -e "SELECT CONCAT('$uploads/', id) FROM shop.orders" | xargs cat; }

"$1"
