#!/bin/sh
# forward.sh SOCKET: the far end of a tunnel. Prints "ready", and connects its input and output to the socket.
PATH=$PATH:/usr/local/bin:/opt/bin
program=$(command -v flotillactl) || { echo "flotillactl is not installed" >&2 && exit 127; }

if [ -e "$1" ] && [ ! -w "$1" ]; then
  exec sudo -n sh -c 'echo ready && exec "$@"' sh "$program" fd-forward "$1"
fi

echo ready
exec "$program" fd-forward "$1"
