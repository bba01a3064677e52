# The functions of NEW-NODE-FIRST. See new_node_first.py for the rule.

# new_node_pod IP: fail unless the rollout deletes a pod that is not a member's
# next, so that the new node at IP joins before any member restarts. The new pod
# must also list the leader of nb.
new_node_pod() (
  keep_nb_listed || exit
  old=$(old_pods) || query_failed "$old"
  members=$(ask nb | read_raft members | tr '\n' ' ')
  echo "$old" | awk -F'|' -v ip="$1" -v members=" $members" '
    $0 == "" || $5 == "True" { next }
    $2 == "" { unscheduled++; next }
    $3 != ip && index(members, " " $3 " ") { at_risk++; next }
    { idle++ }
    END { exit unscheduled == 0 && (at_risk || idle == 0) }' ||
    query_failed 'the rollout would restart a member before the new node joins'
)
