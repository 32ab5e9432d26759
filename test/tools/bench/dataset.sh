#!/bin/bash
# dataset.sh serve | fill GIGABYTES | check: the service of the benchmark "dataset". It runs as the user postgres.
set -euo pipefail
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
cd /var/lib/shop

serve() {
  if [ ! -d pg ]; then
    NOTIFY_SOCKET='' initdb --data-checksums --locale=C.UTF-8 pg
    echo 'host all postgres all trust' >>pg/pg_hba.conf
  fi
  rm -f pg/postmaster.pid
  # With frequent checkpoints, each snapshot includes scattered pages of the table, and not only WAL.
  exec postgres -D pg -c checkpoint_timeout=30s -c 'listen_addresses=*'
}

fill() {
  mkdir -p uploads
  if [ "$1" = 0 ]; then
    pgbench -iq
  else
    # Pages that are one tenth full make a large table quickly.
    pgbench -iq --fillfactor=10 --scale=$((8 * $1))
    head -c $((20000 * 12288)) /dev/urandom | split -a 4 -b 12288 - uploads/
  fi
  digest_uploads >uploads.digest
  psql -qc CHECKPOINT
}

digest_uploads() { find uploads -type f | sort | xargs -r cksum | cksum; }

# PostgreSQL verifies the checksum of every page that it reads.
check() {
  digest_uploads | cmp - uploads.digest
  psql -Atc 'SELECT sum(abalance) = (SELECT sum(delta) FROM pgbench_history)
    AND count(*) = (SELECT 100000 * count(*) FROM pgbench_branches) FROM pgbench_accounts' | grep -x t
}

"$@"
