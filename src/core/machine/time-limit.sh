#!/bin/sh
trap "kill -KILL 0" TERM
exec 8<&0
# sh makes a background command ignore these signals. Not every env can restore them.
if env --default-signal=INT true 2>/dev/null; then set -- env --default-signal=INT,QUIT "$@"; fi
"$@" <&8 8<&- &
wait $!
