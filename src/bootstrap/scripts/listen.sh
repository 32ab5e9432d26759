#!/bin/bash
# listen.sh [HOST:]PORT...: accepts and closes connections until its input ends. Without a listener, a closed port could not be told
# from a firewall that rejects. Prints "listening" or the error for each argument, and then "ready".
export LC_ALL=C SYSTEMD_LOG_TARGET=console SYSTEMD_LOG_LEVEL=info
listeners=()
trap 'kill "${listeners[@]}" 2>/dev/null; wait' EXIT
for at; do
  exec {log}< <(exec systemd-socket-activate --accept --listen "$at" true 2>&1 </dev/null)
  pid=$!
  read -r line <&"$log"
  if [[ $line == Listening* ]]; then
    listeners+=("$pid")
    echo listening
  else echo "${line##*: }"
  fi
done
echo ready
read -r -t 300 _
