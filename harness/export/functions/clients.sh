# Restart the clients, and wait for them.

# stale WORKLOAD [old]: print the client pods on Ready nodes that have outdated
# OVN_DB_IPS. Without `old`, also print the pods that are not Ready.
stale() (
  ip='.env[?(@.name=="OVN_DB_IPS")].value}'
  new=$(k get "$1" -o "jsonpath={.spec.template.spec.containers[*]$ip")
  app=$(k get "$1" -o 'jsonpath={.spec.template.metadata.labels.app}')
  [ -n "$new" ] && [ -n "$app" ] ||
    query_failed "error: failed to read OVN_DB_IPS or the app label of $1"
  live=$(live_nodes) || query_failed "$live"
  row='{.metadata.name}|{.spec.nodeName}|{.metadata.deletionTimestamp}|'
  row="$row{.status.conditions[?(@.type==\"Ready\")].status}|"
  rows=$(k get pod -l "app=$app" \
    -o "jsonpath={range .items[*]}$row{.spec.containers[*]$ip{\"\\n\"}{end}") &&
    [ -n "$rows" ] ||
    [ "$(k get "$1" -o 'jsonpath={.status.desiredNumberScheduled}')" = 0 ] ||
    query_failed "error: failed to list any pod with the label app=$app"
  # The node names of a large cluster would exceed the size of an argument.
  { echo "$live" | tr ' ' '\n'; echo "$rows"; } |
    awk -F'|' -v new="$new" -v only="$2" -v kind="$1" '
      NF == 1 { live[$1] = 1 }
      $2 == "" || live[$2] != 1 { next }
      { scheduled++ }
      $5 "" != new "" && $3 == "" { print $1 " has old OVN_DB_IPS"; next }
      only == "" && ($4 != "True" || $3) { print $1 " is not Ready" }
      END {
        if (scheduled == 0 && kind ~ /^deployment/)
          print "no pod is on a Ready node"
      }'
)

wait_clients() { until_so 600 "$1" stale "deployment/$1"; }

# await_daemonset DAEMONSET: wait until Kubernetes has replaced the pods on
# Ready nodes. That can take hours, so each replaced pod restarts the timeout.
# Listing the pods is expensive, so poll less often while many are outdated.
await_daemonset() (
  left=900 count=0 pause=3
  while [ "$left" -gt 0 ]; do
    if outdated=$(stale "daemonset/$1" old); then
      [ -n "$outdated" ] || exit 0
      before=$count count=$(echo "$outdated" | grep -c .)
      [ "$count" = "$before" ] || say "  waiting for $1: $count outdated"
      [ "$count" -ge "$before" ] || left=900
      pause=$((count * 3))
      [ "$pause" -le 300 ] || pause=300
    fi
    ! is_taken_over || exit 1
    sleep "$pause"
    left=$((left - pause))
  done
  fail "the rollout of $1 has stalled ($(echo "$outdated" | head -n 1)) ->" \
    'fix the new pod that is not Ready. If its node is NotReady, you can' \
    'instead delete the old pod on that node'
)

# restart_agents DAEMONSET COUNT: wait for the rollout. If the DaemonSet cannot
# finish it alone, delete its outdated pods, COUNT at a time. Never delete the
# pods of a surging DaemonSet, because they hand over their flows.
restart_agents() (
  at=.spec.updateStrategy
  how=$(k get daemonset "$1" \
    -o "jsonpath={$at.type}/{$at.rollingUpdate.maxSurge}") ||
    fail "failed to read the update strategy of $1"
  down=$(kubectl get node --no-headers | awk '$2 ~ /^NotReady/ { print $1 }')
  [ -z "$down" ] || say "  Skipping nodes that are NotReady: $down"
  case $how in
    RollingUpdate/[1-9]*)
      await_daemonset "$1" && until_so 300 "$1" stale "daemonset/$1"
      exit ;;
    RollingUpdate*) [ -n "$down" ] || await_daemonset "$1" || exit ;;
  esac
  before='' repeats=0
  while outdated=$(stale "daemonset/$1" old) || fail "$outdated"
    [ -n "$outdated" ]; do
    count=$(echo "$outdated" | wc -l)
    [ "$count" -ne "${before:-0}" ] || repeats=$((repeats + 1))
    [ "$repeats" -lt 2 ] || fail "the new pods of $1 still have the old" \
      'OVN_DB_IPS (another restart would only interrupt their nodes again) ->' \
      'find out which tool sets OVN_DB_IPS'
    before=$count
    echo "$outdated" | head -n "$2" | while read -r pod _; do
      k delete pod "$pod" --wait=false
    done
    until_so 300 "$1" unready_of "daemonset/$1" || exit
  done
  until_so 300 "$1" stale "daemonset/$1"
)

unready_of() { stale "$1" | grep -v 'has old OVN_DB_IPS' || true; }
