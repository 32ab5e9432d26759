# shellcheck shell=bash
# A single server may have had its data in the pool, mounted at $PG_DIRECTORY. An instance has them outside the pool, because it
# replaces that directory as a whole. Until a primary is chosen, the file pool-dataset names the dataset on its machine.

copy_from_pool() {
  case $(LC_ALL=C.UTF-8 findmnt -nlo FSROOT -M "$PG_DIRECTORY" | tail -n 1) in
    # The unit has its own mount namespace, which follows the machine's.
    /"${FLOTILLA_UNIT%@*}".service*"$PG_DIRECTORY"*) nsenter --target 1 --mount umount --lazy "$PG_DIRECTORY" ;;
  esac
  pool_dataset=''
  [ -e "${0%/*}/pool-dataset" ] || return 0
  pool_dataset=$(<"${0%/*}/pool-dataset")
  has_data "$pool_dataset$PG_DIRECTORY" && ! has_data "$PG_DIRECTORY" || return 0
  echo "copying the data from $pool_dataset"
  rm -rf "$PG_DIRECTORY.new"
  # Each restart would fill the disk again.
  [ "$(du -sk "$pool_dataset$PG_DIRECTORY" | cut -f1)" -lt "$(df -k --output=avail "${PG_DIRECTORY%/*}/" | tail -n 1)" ] ||
    fail postgresql-space "no room in ${PG_DIRECTORY%/*} for a copy of $pool_dataset: free some space"
  cp -aT "$pool_dataset$PG_DIRECTORY" "$PG_DIRECTORY.new"
  sync -f "$PG_DIRECTORY.new"
  durable_rename "$PG_DIRECTORY.new" "$PG_DIRECTORY"
}

# A later single server must not take the outdated original for its data.
set_pool_dataset_aside() {
  [ ! -d "$pool_dataset" ] || durable_rename "$pool_dataset" "$pool_dataset.before-$(date +%Y%m%dT%H%M%S)"
}
