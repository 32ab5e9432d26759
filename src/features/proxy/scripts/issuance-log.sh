#!/bin/sh
# issuance-log.sh UNIT: prints Caddy's recent errors about certificates. An access log can make the whole journal very long.
set -eu
log=$(journalctl --quiet --output=cat --lines=3000 --unit="$1")
printf '%s\n' "$log" | grep -E '"logger":"tls\.(obtain|renew)".*"error":|"msg":"challenge failed"' | tail -n 400 | cut -c-2000
