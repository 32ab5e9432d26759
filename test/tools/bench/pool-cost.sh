#!/bin/bash
# pool-cost.sh DIRECTORY: prints the transactions per second of pgbench with four clients, and of SQLite with one.
set -euo pipefail
directory=$1 seconds=5 commits=3000
bin=$(echo /usr/lib/postgresql/*/bin)
install -d -o postgres "$directory"
cd "$directory"
postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$bin/$1" "${@:2}"; }

postgres initdb --no-sync -D pg >/dev/null
postgres pg_ctl -s -D pg -l log -o "-c listen_addresses= -k /tmp" start
postgres pgbench -h /tmp -q -i -s 4 postgres 2>/dev/null
sync -f .
postgres pgbench -h /tmp -c 4 -T $seconds postgres 2>/dev/null | awk '$1 == "tps" { print $3 }'
postgres pg_ctl -s -D pg stop

sqlite3 db 'PRAGMA journal_mode=WAL; CREATE TABLE t (x)' >/dev/null
began=$(date +%s%N)
for ((i = 0; i < commits; i++)); do echo 'INSERT INTO t VALUES (randomblob(200));'; done |
  sqlite3 -bail -cmd 'PRAGMA synchronous=FULL' db
echo $((commits * 1000000000 / ($(date +%s%N) - began)))

cd /
rm -r "$directory"
sync -f "${directory%/*}"
