# shellcheck shell=bash
# Chooses the snapshots that give way in a full pool. It only reads its input.

# choose_deletions NEEDED_BYTES NEGLIGIBLE_BYTES MINIMUM_COUNT reads "NAME ROLE BYTES" for each snapshot, oldest first.
#
# ROLE is spared, pinned or ordinary. BYTES are the blocks of which this is the oldest holder, or "unknown". Later snapshots may hold
# them too, so a deletion frees at most that much. The caller measures again, and raises MINIMUM_COUNT to limit the rounds.
#
# It prints "NAME thinned", or "NAME shortened" for the oldest snapshot and for one that has no other within half an hour.
choose_deletions() {
  awk -v needed="$1" -v negligible="$2" -v minimum="$3" '
    function seconds(time,  part, year, month, days) {
      split(time, part, /[-T:Z]/)
      year = part[1] - (part[2] < 3)
      month = (part[2] + 9) % 12
      days = int(year * 365.25) + int(month * 30.6 + 0.5) + part[3]
      return ((days * 24 + part[4]) * 60 + part[5]) * 60 + part[6]
    }
    # The time to the nearest remaining snapshot in a direction. The clocks of machines may differ.
    function distance(i, step,  j) {
      for (j = i + step; j in chosen; j += step) continue
      if (j < 1) return FOREVER
      return times[i] > times[j] ? times[i] - times[j] : times[j] - times[i]
    }
    function value(i) { return roles[i] == "pinned" ? 2 * FOREVER + i : distance(i, -1) + distance(i, 1) }
    function least_valuable(  i, best) {
      for (i = 1; i < NR; i++) {
        if (i in chosen || roles[i] == "spared" || (!is_unknown && bytes[i] < negligible / NR)) continue
        if (!best || value(i) < value(best)) best = i
      }
      return best
    }
    function choose(i) {
      chosen[i]
      order[++count] = i
      freed += bytes[i]
    }
    function choose_without_sizes(  i) {
      while (count < minimum && (i = least_valuable()) && (count == 0 || roles[i] != "pinned")) choose(i)
    }
    function choose_by_size(  i, last) {
      while (freed < needed && (i = least_valuable())) choose(last = i)
      # A large snapshot can make earlier choices unnecessary.
      for (i = count - 1; i > 0; i--) {
        if (freed - bytes[order[i]] < needed) continue
        freed -= bytes[order[i]]
        delete chosen[order[i]]
        count--
      }
      for (i = last + 1; last && count < minimum && i < NR && roles[i] == "ordinary"; i++) if (!(i in chosen)) choose(i)
    }
    BEGIN { FOREVER = 1e12 }
    {
      split($1, fields, "_")
      names[NR] = $1
      times[NR] = seconds(fields[4])
      roles[NR] = $2
      bytes[NR] = $3 + 0
      if ($2 != "spared") total += $3
      if ($3 == "unknown") is_unknown = 1
    }
    END {
      if (is_unknown) choose_without_sizes()
      else if (total >= negligible) choose_by_size()
      for (i = 1; i < NR; i++)
        if (i in chosen) print names[i], (i == 1 || (distance(i, -1) > 1800 && distance(i, 1) > 1800) ? "shortened" : "thinned")
    }'
}
