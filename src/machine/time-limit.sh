#!/bin/sh
trap "kill -KILL 0" TERM
exec 8<&0
"$@" <&8 8<&- &
wait $!
