# The functions of RECOVERY-NEEDED. See recovery_needed.py for the rule.

# require_no_leader nb|sb... [-- CLUSTER...]: fail if one of the databases has a
# leader outside the given clusters, or if that cannot be checked.
require_no_leader() (
  rows=$(pods stopped) || fail "$rows"
  for db in "$@"; do
    [ "$db" != -- ] || break
    [ -n "$rows" ] || break
    replies=$(ask "$db")
    errors='^(error: kubectl|Unable to connect|The connection)'
    unknown=$(echo "$replies" | grep -E "$errors|Forbidden|Unauthorized")
    [ -n "$unknown" ] || unknown=$(unknown_states "$replies")
    [ -z "$unknown" ] || fail "failed to check for a leader of $db: $unknown"
    # An interactive bash cannot parse a multi-line string inside "$(...)".
    program='/^Cluster ID:/ { cluster = substr($4, 2, 36) }
      /^Role: leader/ && index(made, " " cluster " ") == 0'
    [ -z "$(echo "$replies" | awk -v made=" $* " "$program")" ] ||
      fail "$db has a leader, so it does not need recovery"
  done
)
