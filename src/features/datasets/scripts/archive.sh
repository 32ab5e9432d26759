# shellcheck shell=sh
# For a service with both a standby and a repository. The archive unit writes to the repository.

# An unreachable store must fail the archive unit before it makes replication wait.
reach_repository() {
  use_restic
  create_repository
}

# The snapshots of an archive unit have no stamps, so they cannot show that this disk is current.
if [ -z "${BACKUP_COPY:-}" ]; then latest_restic_stamp() { false; }; fi

has_turn() { [ "$(cat "$BACKUP_TURN" 2>/dev/null)" = "$1" ]; }

is_at_work() {
  case $(systemctl show -P ActiveState -- "$1") in activating | deactivating) ;; *) return 1 ;; esac
}

# take_turn OTHER_UNIT. The hooks of two units must not overlap. A turn also ends when its unit is killed.
take_turn() {
  exec 9>>"$BACKUP_TURN.lock"
  flock 9
  while has_turn "$(systemctl show -P InvocationID -- "$1")" && is_at_work "$1"; do sleep 0.3; done
  echo "$INVOCATION_ID" >"$BACKUP_TURN"
}

# end_turn [COMMAND] runs the hook `after`, unless this run has no turn.
end_turn() {
  has_turn "$INVOCATION_ID" || return 0
  after "$@"
  echo none >"$BACKUP_TURN"
}
