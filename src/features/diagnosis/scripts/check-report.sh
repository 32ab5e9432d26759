# shellcheck shell=sh
# A fragment of the script with which check-report.ts runs a health check once, to show its output to the user.

# report_check COMMAND... prints the end of the command's output, and then its exit status on a line of its own.
report_check() {
  # sshd runs at a raised priority for the sake of the lease.
  renice -n 0 -p $$ >/dev/null || :
  {
    "$@" 2>&1 </dev/null
    printf '\n%s' $?
  } | tail -c 2000
}
