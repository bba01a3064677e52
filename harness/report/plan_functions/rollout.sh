# Replace the ovn-central pods one at a time.

# old_pods: print the pods whose NODE_IPS differs from the Deployment's.
old_pods() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  echo "$rows" | awk -F'|' -v new="$new" '$7 == "" && $8 "" != new ""'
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

# advance_rollout COUNT: resume the rollout until COUNT outdated pods remain.
# Then pause it, even after Ctrl-C. Callers trap the same signals, so that they
# wait for the pause.
advance_rollout() (
  trap 'hold; exit 1' HUP INT TERM
  release
  until_so 180 'the rollout' unreplaced "$1"
  code=$?
  hold && [ "$code" = 0 ] && one_at_a_time "$1"
)

# roll_next COUNT [NODE]: replace one pod, so that COUNT outdated pods remain.
# The pod on NODE is replaced last.
roll_next() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order && old=$(old_pods) || exit
    victim=$(echo "$old" | sort -t '|' -k 5,5 -k 6,6r |
      awk -F'|' -v last="$2" '
        $2 == last { kept = $0; next }
        { print; other = 1; exit }
        END { if (other == 0) print kept }')
    k annotate pod "${victim%%|*}" --overwrite \
      controller.kubernetes.io/pod-deletion-cost=-1000
    victim=${victim#*|}
    move_leaders "${victim%%|*}"
    in_order && advance_rollout "$1" || exit
  fi
  hold && until_so 600 'the new pod' unready && in_order
)

# roll_new COUNT IP: start the pod on the new node, and wait until it is a
# voter.
roll_new() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    in_order || exit
    old=$(old_pods) || fail "$old"
    echo "$old" | grep -qv '|True|' ||
      fail 'the rollout would restart a member before the new node joins'
    advance_rollout "$1" || exit
  fi
  hold && wait_voter "$2"
)

# roll_last COUNT IP: delete the pod on the old node. No pod replaces it there.
roll_last() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order || exit
    node=$(pods | awk -F'|' -v ip="$2" '$3 == ip { print $2; exit }')
    move_leaders "$node"
    in_order && advance_rollout "$1" || exit
  fi
  hold && until_so 600 'the new pod' unready && in_order "$2"
)

# keep_for_last NODE: make the rollout replace the pod on NODE last. Kubernetes
# 1.22 and later use the deletion cost. Older versions keep the pod that has
# been Ready the longest, so older pods are restarted first.
keep_for_last() (
  in_order || exit
  kept_pod=$(pod_on "$1")
  k annotate pod "$kept_pod" --overwrite \
    controller.kubernetes.io/pod-deletion-cost=1000 || exit
  server=$(kubectl version | grep Server) ||
    fail 'failed to read the Kubernetes version'
  echo "$server" | grep -Eq 'v1\.(1[0-9]|2[01])\.' || exit 0
  rows=$(pods) || fail "$rows"
  since=$(echo "$rows" | awk -F'|' -v pod="$kept_pod" '$1 == pod { print $6 }')
  echo "$rows" | sort -t '|' -k 6,6 |
    awk -F'|' -v pod="$kept_pod" -v since="$since" \
    '$7 == "" && $1 != pod && $6 <= since { print $1, $2 }' |
    while read -r pod node; do
      move_leaders "$node"
      in_order && k delete pod "$pod" && until_so 600 'the new pod' unready &&
        in_order || exit
    done
)
