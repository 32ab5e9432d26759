#!/bin/bash
# Sends records to the journal. Each input line is a plain log line followed by FIELD=VALUE pairs, separated by 0x1f.
# The plain line is printed instead if logger fails, and after SIGTERM, so that a backlog cannot delay a restart.
stopping=
trap 'stopping=yes' TERM INT
while IFS= read -r record; do
  fields=${record#*$'\x1f'}
  if [ "$stopping" ] || ! logger --journald <<<"${fields//$'\x1f'/$'\n'}"; then
    printf '%s\n' "${record%%$'\x1f'*}"
  fi
done
