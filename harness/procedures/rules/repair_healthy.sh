# The functions of REPAIR-HEALTHY. See repair_healthy.py for the rule.

# repair_kick_blocker nb|sb IP [DOWN_IP...]: print a reason not to kick the
# stale servers at IP now. The servers at the other IPs may be down.
repair_kick_blocker() (
  asked=repair
  why=$(trouble_of "$@")
  [ -z "$why" ] || query_failed "$1: $why"
  states=$(member_states "$@") || query_failed "$states"
  # A live server is kept only if it shares its address with a stale one.
  echo "$states" | awk -v db="$1" -v ip="$2" '
    $1 == ip { here++; kept += $2 == "live"; next }
    { total++; live += $2 == "live" }
    END {
      if (here > 1) { total += kept; live += kept }
      if (live * 2 <= total) print db " would lose quorum"
    }'
)

# repair_restart_blocker IP [DOWN_IP...]: print a reason not to restart the pod
# at IP now. The servers at the other IPs may be down.
repair_restart_blocker() (
  asked=repair
  for db in nb sb; do
    why=$(trouble_of "$db" "$@")
    [ -z "$why" ] || query_failed "$db: $why"
    states=$(member_states "$db" "$@") || query_failed "$states"
    if echo "$states" | loses_quorum "$1"; then
      query_failed "$db would lose quorum"
    fi
  done
)
