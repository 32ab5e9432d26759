#!/bin/bash
# connect.sh HOST PORT SECONDS: opens and closes a TCP connection. Prints "open", or "closed" and the reason.
set -eu
export LC_ALL=C
status=0
# shellcheck disable=SC2016 # The inner shell expands them.
error=$(timeout "$3" bash -c ': <>"/dev/tcp/$1/$2"' connect "$1" "$2" 2>&1) || status=$?
case $status:$error in
0:*) echo open ;;
124:*) echo "closed no answer within $3 s" ;;
1:*) echo "closed ${error##*: }" ;;
*) echo "$error" >&2 && exit 1 ;;
esac
