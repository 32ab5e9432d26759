# shellcheck shell=sh
# The order of the snapshots in a repository. Clocks differ, so the number of the placement (the tag stay-N) counts before the time.
# That number starts again in a new cluster or replica set, so the timeline (timeline-N) counts before both. A run begins a new
# timeline unless its snapshot would be the last one anyway.
#
# The number of a timeline exceeds all earlier ones, and the times of all earlier snapshots in seconds. That places it among the
# snapshots without such a tag, which are from earlier releases or from units outside a cluster.

# Turns restic's JSON listing into lines "TIMELINE STAY TIME ID CLUSTER HOST STAMP". Without their tags, TIMELINE is the time, and
# CLUSTER and STAMP are "-".
parse_snapshots() {
  sed 's/"short_id":"[0-9a-f]*"/&\n/g' | LC_ALL=C awk '
    function after(prefix, absent) {
      return match($0, prefix "[^\"]+") ? substr($0, RSTART + length(prefix), RLENGTH - length(prefix)) : absent
    }
    function seconds(text, part, year, days, offset) {
      split(text, part, /[-+T:Z]/)
      year = part[1] - (part[2] < 3)
      days = 365 * year + int(year / 4) - int(year / 100) + int(year / 400) + int((153 * ((part[2] + 9) % 12) + 2) / 5) + part[3] - 719469
      offset = (text ~ /[+]/ ? 1 : -1) * (60 * part[7] + part[8])
      return 60 * (1440 * days + 60 * part[4] + part[5] - offset) + part[6]
    }
    /"short_id":"/ {
      time = sprintf("%.6f", seconds(after("\"time\":\"")))
      print after(",\"timeline-", time), after(",\"stay-", 0), time, after("\"short_id\":\""), after(",\"cluster-", "-"), after("\"hostname\":\"", "-"), after(",\"stamp-", "-")
    }'
}

# Stored snapshots may repeat the last stamp of their timeline, if a clock was set back. Such snapshots are dated just after
# the one that first had the stamp.
redate_repeated_stamps() {
  LC_ALL=C sort -k3,3nr | LC_ALL=C awk '
    $7 in issued && 1000 * $3 < substr($7, index($7, "-") + 1) + 0 { $3 = sprintf("%.6f", issued[$7] + 0.1 - ++count / 1e6) }
    $7 != "-" && !($7 in issued) { issued[$7] = $3 }
    { print }'
}

# Without the tag, a timeline begins where the placement number falls. The exception is a machine whose clock was slightly ahead of
# its successor's: its snapshots continue at their usual interval.
infer_timelines() {
  LC_ALL=C sort -k1,1n -k2,2n | LC_ALL=C awk '
    $5 != "-" { timeline = ""; print; next }
    {
      writer = $2 " " $6
      gap = writer in last ? $3 - last[writer] : 0
      is_ahead = gap > 0 && gap < 2 * interval[writer] && $3 < highest_at + 3600
      if (timeline == "" || ($2 < highest && !is_ahead)) { timeline = $1; highest = 0 }
      if ($2 >= highest) { highest = $2; highest_at = $3 }
      last[writer] = $3; interval[writer] = gap
      $1 = timeline
      print
    }'
}

# Turns restic's JSON listing into lines "TIMELINE STAY TIME ID CLUSTER ORIGIN STAMP", oldest first. ORIGIN is "foreign" if another
# cluster took the snapshot after this one had begun to use the repository, and otherwise "own".
order_snapshots() {
  parse_snapshots | redate_repeated_stamps | infer_timelines | LC_ALL=C sort -k1,1n -k2,2n -k3,3n | awk -v cluster="${BACKUP_CLUSTER:-}" '
    $5 == cluster { has_begun = 1 }
    { print $1, $2, $3, $4, $5, (has_begun && $5 != cluster && $5 != "-" ? "foreign" : "own"), $7 }'
}

# Reads that order, and prints the last snapshot of the placement with the newest data, or else the last of all. A service that has run
# in this cluster never continues with the data of another live cluster.
last_of_placement() {
  awk -v stay="${FLOTILLA_NEWEST:-}" -v cluster="${BACKUP_CLUSTER:-}" -v standby="${BACKUP_COPY:-}" '
    stay == "" || $6 == "own" { last = $0 }
    stay > 0 && $2 == stay && (standby != "" || $5 "" == cluster) { placed = $0 }
    END { print placed ? placed : last }'
}

# next_timeline STAY NOW reads that order, and prints "TIMELINE SCOPE OTHER_CLUSTER" for a new snapshot. restic expires snapshots by
# their time alone, so SCOPE limits it: to the "placement" while an earlier snapshot has a later time, and to the "cluster" for a
# week after the last snapshot of another one. OTHER_CLUSTER has taken a foreign snapshot within a day.
next_timeline() {
  LC_ALL=C awk -v cluster="$BACKUP_CLUSTER" -v stay="$1" -v now="$2" '
    { timeline = $1; continues = $5 == cluster && ($2 < stay || ($2 == stay && $3 <= now)) }
    $3 > newest { newest = $3 }
    $5 != cluster && $5 != "-" && $3 > now - 7 * 86400 { is_shared = 1 }
    $6 == "foreign" && $3 > now - 86400 { other = $5 }
    END {
      if (!continues) timeline = (newest > timeline ? newest : timeline) + 1
      printf "%.0f %s %s\n", timeline, (newest > now ? "placement" : is_shared ? "cluster" : "all"), other
    }'
}

# For has_gone_back of stamp.sh. A repository outlives a restore of all machines, which are then meant to keep what they have. So it
# counts only if the cluster remembers more than this disk does, and all snapshots but the last.
latest_restic_stamp() {
  [ -n "${BACKUP_COPY:-}" ] || { [ -z "${BACKUP_COPY+set}" ] && is_stamp_doubtful; } || return 0
  use_restic
  repair_cache
  if ! listing=$(query snapshots --no-lock --json --tag="$BACKUP_TAG${BACKUP_COPY:+,copy-$BACKUP_COPY}" 2>&1); then
    # A new standby has no replica yet.
    case ${BACKUP_COPY:+standby}$listing in standby*'Is there a repository'*) is_stamp_doubtful || return 0 ;; esac
    printf '%s\n' "$listing" >&2
    return 1
  fi

  printf '%s\n' "$listing" | order_snapshots | LC_ALL=C awk -v standby="${BACKUP_COPY:-}" -v saved="${FLOTILLA_SAVED:-0}" '
    $6 == "own" { stamp = $7; recent = 1000 * $3 > saved ? recent + 1 : 0 }
    END { if (stamp != "-" && (standby != "" || recent <= 2)) print stamp }'
}
