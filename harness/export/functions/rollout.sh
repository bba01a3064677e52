# Replace the ovn-central pods one at a time.

# old_pods: print the pods whose NODE_IPS differs from the Deployment's. That
# includes the copy which kubectl set env without -c puts in init containers.
old_pods() (
  rows=$(pods) || query_failed "$rows"
  at='{.spec.template.spec' list='[*].env[?(@.name=="NODE_IPS")].value}'
  new=$(central "$at.containers$list|$at.initContainers$list") &&
    [ -n "${new%%|*}" ] || query_failed 'error: failed to read NODE_IPS'
  echo "$rows" | awk -F'|' -v new="$new" '$7 == "" && $8 "|" $9 != new'
)

# unreplaced COUNT: print a reason to wait, unless at most COUNT outdated pods
# remain and every deleted pod has a replacement.
unreplaced() (
  old=$(old_pods) || query_failed "$old"
  if [ "$(echo "$old" | grep -c .)" -gt "$1" ]; then
    echo 'the next pod has not been replaced yet'
    exit 0
  fi
  there=$(pods | awk -F'|' '$7 == ""' | wc -l)
  [ "$there" -ge "$(central '{.spec.replicas}')" ] ||
    echo 'the new pod has not been created yet'
)

# one_at_a_time COUNT: exit with code 3 if fewer than COUNT outdated pods
# remain. If kubectl is slow or this machine sleeps, the rollout can replace an
# extra pod before it is paused.
one_at_a_time() (
  old=$(old_pods) || fail "$old"
  left=$(echo "$old" | grep -c .)
  [ "$left" -lt "$1" ] || exit 0
  say "NOT DONE: the number of outdated pods is $left, expected $1. The rollout"
  say '  was paused too late and restarted a member without a health check.'
  exit 3
)

unready() (
  keep_nb_listed || exit 0
  rows=$(pods) || query_failed "$rows"
  echo "$rows" |
    awk -F'|' '$2 && $7 == "" && $5 != "True" { print $1 " is not Ready" }'
)

# settle: let minReadySeconds elapse while the rollout is paused. Otherwise the
# resumed rollout would delete a pod later, even if a member failed meanwhile.
settle() {
  [ "$(central '{.status.availableReplicas}')" = \
    "$(central '{.spec.replicas}')" ] || sleep 30
}

# is_first_pod: succeed if every pod is still outdated.
is_first_pod() (
  rows=$(pods) && old=$(old_pods) || exit
  all=$(echo "$rows" | awk -F'|' '$7 == ""' | wc -l)
  [ "$all" -eq "$(echo "$old" | grep -c .)" ]
)

# advance_rollout COUNT: resume the rollout until COUNT outdated pods remain.
# Then pause it, even after Ctrl-C. Callers trap the same signals, so that they
# wait for the pause.
advance_rollout() (
  trap 'hold; exit 1' HUP INT TERM
  if [ "$1" != 0 ] && is_first_pod; then release_first; else release; fi
  until_so 180 'the rollout' unreplaced "$1"
  code=$?
  hold && [ "$code" = 0 ] && one_at_a_time "$1"
)

# tied_nodes NODE ROWS: print the nodes of the pods in ROWS that the rollout may
# delete instead of the pod on NODE, because they became Ready at the same time.
tied_nodes() (
  has_deletion_cost && exit 0
  since=$(echo "$2" | awk -F'|' -v node="$1" '$2 == node { print $6 }')
  echo "$2" | awk -F'|' -v node="$1" -v since="$since" \
    '$2 != node && $6 == since { printf "%s ", $2 }'
)

# prepare_victim [NODE]: select the outdated pod to delete next, transfer its
# leadership, and wait until it may be deleted. The pod on NODE is selected
# last.
prepare_victim() (
  old=$(old_pods) || fail "$old"
  victim=$(echo "$old" | sort -t '|' -k 5,5 -k 6,6r |
    awk -F'|' -v last="$1" '
      $2 == last && last != "" { kept = $0; next }
      { print; other = 1; exit }
      END { if (other == 0) print kept }')
  [ -n "$victim" ] || fail 'no outdated pod is left, because NODE_IPS changed'
  k annotate pod "${victim%%|*}" --overwrite \
    controller.kubernetes.io/pod-deletion-cost=-1000 || exit
  victim=${victim#*|}
  victim=${victim%%|*}
  list_leaders
  [ -z "$victim" ] || move_leaders "$victim" "$(tied_nodes "$victim" "$old")"
  await_deletion "$victim" next_pods "$1"
)

# await_new_pod: wait until the pod that replaced the deleted one is Ready. The
# deleted server may have passed its leadership to the old node.
await_new_pod() { list_leaders && until_so 600 'the new pod' unready; }

# roll_next COUNT [NODE]: replace one pod, so that COUNT outdated pods remain.
# The pod on NODE is replaced last.
roll_next() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order && check_client_ports || exit
    prepare_victim "$2" && advance_rollout "$1" || exit
  fi
  hold && await_new_pod && in_order
)

# roll_new COUNT IP: start the pod on the new node, and wait until it is a
# voter.
roll_new() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    ignored_ip=$2
    in_order "$2" && list_leaders || exit
    await_restart new_node_pod "$2" && advance_rollout "$1" || exit
  fi
  hold && wait_voter "$2"
)

# roll_last COUNT IP: delete the pod on the old node. No pod replaces it there.
roll_last() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order && check_client_ports || exit
    check_remaining_files "$2" || exit
    node=$(pods | awk -F'|' -v ip="$2" '$3 == ip { print $2; exit }')
    list_leaders
    [ -z "$node" ] || move_leaders "$node"
    await_deletion "$node" next_pods && advance_rollout "$1" || exit
  fi
  hold && until_so 600 'the new pod' unready && in_order "$2"
)

# make_room REPLICAS [IP]: scale down to unblock a rollout that deleted the pod
# at IP too early. Kubernetes deletes an outdated pod, and the pending pod takes
# its node.
make_room() (
  replicas=$1 ignored_ip=$2
  shift
  now=$(central '{.spec.replicas}') && [ -n "$now" ] ||
    fail 'failed to read the replica count of ovn-central'
  if [ "$now" -gt "$replicas" ]; then
    in_order "$@" && prepare_victim &&
      k scale deployment ovn-central --replicas="$replicas" || exit
  fi
  until_so 120 'the pending pod' surplus_pods "$replicas" &&
    until_so 600 'the pending pod' pending_pods && await_new_pod &&
    in_order "$@"
)

pending_pods() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' '$2 == "" && $7 == "" { print $1 " is Pending" }'
)

# keep_for_last NODE: make the rollout replace the pod on NODE last. Kubernetes
# 1.22 and later use the deletion cost. Older versions keep the pod that has
# been Ready the longest, so older pods are restarted first.
keep_for_last() (
  in_order || exit
  kept_pod=$(pod_on "$1")
  k annotate pod "$kept_pod" --overwrite \
    controller.kubernetes.io/pod-deletion-cost=1000 || exit
  has_deletion_cost && exit 0
  rows=$(pods) || fail "$rows"
  since=$(echo "$rows" | awk -F'|' -v pod="$kept_pod" '$1 == pod { print $6 }')
  echo "$rows" | sort -t '|' -k 6,6 |
    awk -F'|' -v pod="$kept_pod" -v since="$since" \
    '$7 == "" && $1 != pod && $6 <= since { print $1, $2 }' |
    while read -r pod node; do
      move_leaders "$node"
      await_deletion "$node" row_of "$pod" && k delete pod "$pod" &&
        until_so 600 'the new pod' unready && in_order || exit
    done
)
