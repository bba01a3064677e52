# Verify the cluster at the start, before a kick and at the end.

# look NODE... -- [IP...]: run the initial checks. Exactly these nodes must have
# the label, and all servers except those at the IPs must be healthy.
look() (
  nodes=''
  while [ "$1" != -- ]; do nodes="$nodes $1"; shift; done
  shift
  # shellcheck disable=SC2086 # Split the list into node names.
  labelled $nodes && until_so 9 'healthy database files' damaged "$@" &&
    until_so 9 'disk space' low_disk_space "$@" &&
    in_order "$@" && check_strategy &&
    check_client_ports "$@" && until_so 9 'the file check' damaged_members "$@"
)

# check_strategy: the rollout must replace exactly one pod at a time.
check_strategy() (
  at=.spec.strategy.rollingUpdate
  found=$(central "{$at.maxSurge}/{$at.maxUnavailable}") ||
    fail 'failed to read ovn-central'
  case $found in 0/1 | 0%/1) exit 0 ;; esac
  patch='"rollingUpdate":{"maxSurge":0,"maxUnavailable":1}'
  patch="{\"spec\":{\"strategy\":{\"type\":\"RollingUpdate\",$patch}}}"
  fix="kubectl patch deployment ovn-central -n $ns -p '$patch'"
  say "Fix: $(restrict_to_cluster "$fix")"
  fail "maxSurge/maxUnavailable of ovn-central is $found, and must be 0/1"
)

# check_members: fail with code 3 if the members have changed since the plan was
# created. Its steps would then write outdated address lists.
check_members() (
  listed=$(until_so 30 NODE_IPS cannot_read_ips && ips) || exit 1
  found=$(echo "$listed" | tr , ' '
    for db in nb sb; do ask "$db" | read_raft members; done)
  for ip in $found; do
    case " $known_ips " in *" $ip "*) continue ;; esac
    say "NOT DONE: the plan is outdated (it does not know the member $ip)"
    exit 3
  done
  for ip in $kept_ips; do
    echo "$found" | tr ' ' '\n' | grep -Fqx "$ip" && continue
    say "NOT DONE: the plan is outdated ($ip is no longer a member)"
    exit 3
  done
)

cannot_read_ips() (
  found=$(ips 2>&1) || query_failed "$found"
)

# confirm_end IPS NODE...: also verify OVN_DB_IPS, replicas, labels, health and
# the client ports.
confirm_end() (
  sleep 10
  confirm "$1" || exit
  ip='{.spec.template.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value}'
  rows=$(k get deployment,daemonset \
    -o "jsonpath={range .items[*]}{.metadata.name} $ip{\"\\n\"}{end}") &&
    [ -n "$rows" ] || fail 'failed to list the workloads'
  # ovs-ovn-dpdk never reads its list.
  other=$(echo "$rows" |
    awk -v ips="$1" -v skip=" ovs-ovn-dpdk $deferred_daemonsets " \
    '$2 && $2 != ips && index(skip, " " $1 " ") == 0')
  [ -z "$other" ] || fail "unexpected OVN_DB_IPS: $other"
  shift
  [ "$(central '{.spec.replicas}')" -eq $# ] ||
    fail "the replica count of ovn-central is not $#"
  labelled "$@" && in_order && check_client_ports
)

# confirm_deferred DAEMONSETS COUNT IPS NODE...: like confirm_end, but these
# DaemonSets and their pods on Ready nodes need to list only COUNT of the IPS.
confirm_deferred() (
  deferred_daemonsets=$1 required=$2
  shift 2
  confirm_end "$@" || exit
  for name in $deferred_daemonsets; do
    lists=$(address_lists "$name") || fail "$lists"
    for list in $lists; do
      count=0
      for ip in $(echo "$1" | tr , ' '); do
        case ,$list, in *",$ip,"*) count=$((count + 1)) ;; esac
      done
      [ "$count" -ge "$required" ] ||
        fail "OVN_DB_IPS of $name lists too few members ($list) -> plan the" \
          'same change again, which updates it'
    done
  done
)

# address_lists DAEMONSET: print the distinct values of OVN_DB_IPS in the
# template and in the pods on Ready nodes.
address_lists() (
  ip='.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value}'
  own=$(k get daemonset "$1" -o "jsonpath={.spec.template$ip")
  app=$(k get daemonset "$1" -o 'jsonpath={.spec.template.metadata.labels.app}')
  row="{.spec.nodeName}|{.metadata.deletionTimestamp}|{$ip"
  [ -n "$own" ] && [ -n "$app" ] && live=$(live_nodes) &&
    rows=$(k get pod -l "app=$app" \
      -o "jsonpath={range .items[*]}$row{\"\\n\"}{end}") ||
    query_failed "error: failed to read OVN_DB_IPS of $1"
  { echo "$live" | tr ' ' '\n'; echo "$rows"; } | awk -F'|' -v own="$own" '
    NF == 1 { live[$1] = 1 }
    live[$1] == 1 && $2 == "" { print $3 }
    END { print own }' | tr -d ' ' | sort -u
)
