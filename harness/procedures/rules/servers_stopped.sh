# The functions of SERVERS-STOPPED. See servers_stopped.py for the rule.

# running_pods [NODE]: print the ovn-central pods that remain on Ready nodes, or
# only those on NODE.
running_pods() (
  live=$(live_nodes) || query_failed "$live"
  rows=$(pods stopped) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v live="$live" -v node="$1" '
    node != "" && $2 != node { next }
    $2 && index(live, " " $2 " ") { print $1 " runs on " $2 }'
)
