#!/bin/bash
# ask-port.sh PORT QUESTION: sends the question to a local port, and prints as much of the answer as a health check needs.
# Exits with status 3 if it cannot connect.
export LC_ALL=C
exec 3<>"/dev/tcp/127.0.0.1/$1" || exit 3
[ -n "$2" ] || exit 0
trap '' PIPE
printf %s "$2" >&3
copy_line() { IFS= read -r -n 1024 -u 3 line && printf '%s\n' "$line"; }
# A Redis array has its first element in the third line.
copy_line && [[ $line == \** ]] && copy_line && copy_line
exit 0
