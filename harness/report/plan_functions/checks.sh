# Verify the cluster at the start, before a kick and at the end.

# look NODE... -- [IP...]: run the initial checks. Exactly these nodes must have
# the label, and all servers except those at the IPs must be healthy.
look() (
  nodes=''
  while [ "$1" != -- ]; do nodes="$nodes $1"; shift; done
  shift
  # shellcheck disable=SC2086 # Split the list into node names.
  labelled $nodes && until_so 9 'healthy database files' damaged "$@" &&
    in_order "$@" && check_strategy &&
    until_so 9 'the file check' damaged_members "$@"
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

# confirm IPS: verify that NODE_IPS is still IPS, and that all are members.
confirm() (
  [ "$(ips)" = "$1" ] || fail "NODE_IPS is $(ips), expected $1"
  for db in nb sb; do
    members=$(ask "$db" | read_raft members)
    for ip in $(echo "$1" | tr , ' '); do
      echo "$members" | grep -qx "$ip" || fail "$ip is not a member of $db"
    done
  done
)

# confirm_end IPS NODE...: also verify OVN_DB_IPS, replicas, labels and health.
confirm_end() (
  sleep 10
  confirm "$1" || exit
  ip='{.spec.template.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value}'
  rows=$(k get deployment,daemonset \
    -o "jsonpath={range .items[*]}{.metadata.name} $ip{\"\\n\"}{end}") &&
    [ -n "$rows" ] || fail 'failed to list the workloads'
  other=$(echo "$rows" | awk -v ips="$1" '$2 && $2 != ips')
  [ -z "$other" ] || fail "unexpected OVN_DB_IPS: $other"
  shift
  [ "$(central '{.spec.replicas}')" -eq $# ] ||
    fail "the replica count of ovn-central is not $#"
  labelled "$@" && in_order
)
