# Query Kubernetes and the servers.

# pods [stopped]: print NAME|NODE|IP|PHASE|READY|SINCE|DELETED|NODE_IPS|COPY for
# each ovn-central pod. COPY is the NODE_IPS of its init containers. An empty
# list is an error unless the argument is given.
pods() (
  ready='{.status.conditions[?(@.type=="Ready")]'
  row='{.metadata.name}|{.spec.nodeName}|{.status.podIP}|{.status.phase}|'
  row="$row$ready.status}|$ready.lastTransitionTime}|"
  list='[*].env[?(@.name=="NODE_IPS")].value}'
  row="$row{.metadata.deletionTimestamp}|{.spec.containers$list"
  row="$row|{.spec.initContainers$list"
  rows=$(k get pod -l app=ovn-central \
    -o "jsonpath={range .items[*]}$row{\"\\n\"}{end}") ||
    query_failed 'error: failed to list the ovn-central pods'
  rows=$(echo "$rows" | grep -v '|Failed|')
  [ -n "$rows$1" ] || query_failed 'error: failed to list the ovn-central pods'
  echo "$rows"
)

pod_on() {
  pods | awk -F'|' -v node="$1" '$2 == node && $7 == "" { print $1; exit }'
}

address_of() { pods | awk -F'|' -v node="$1" '$2 == node { print $3; exit }'; }

# live_nodes: print the Ready nodes, each surrounded by spaces.
live_nodes() (
  rows=$(kubectl get node --no-headers) && [ -n "$rows" ] ||
    query_failed 'error: failed to list the nodes'
  echo "$rows" | awk '$2 ~ /^Ready/ { printf " %s ", $1 }'
)

# still_running NODE: print a reason to wait while NODE is Ready.
still_running() (
  live=$(live_nodes) || query_failed "$live"
  case $live in *" $1 "*) echo "the kubelet on $1 is still running" ;; esac
)

# central JSONPATH: print a field of the ovn-central Deployment.
central() { k get deployment ovn-central -o "jsonpath=$1"; }

ips() {
  central '{.spec.template.spec.containers[*].env[?(@.name=="NODE_IPS")].value}'
}

# ask nb|sb [COMMAND]: run an ovn-appctl command (default: cluster/status) on
# each server. Each response follows a line "@ IP NODE".
ask() (
  db=OVN_Northbound
  [ "$1" = nb ] || db=OVN_Southbound
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | sort -t '|' -rk 7,7 |
    while IFS='|' read -r pod node ip phase _ _ gone _; do
      [ "$phase" = Running ] || continue
      echo "@ $ip $node $gone"
      k exec "$pod" -c ovn-central -- ovn-appctl \
        -t "/var/run/ovn/ovn$1_db.ctl" "${2:-cluster/status}" "$db" 2>&1
    done
)

# stop_pattern: print a pattern for grep -Ei. It matches the errors of a query
# that prove that a server has stopped. After any other error, it may be running.
stop_pattern() {
  printf '%s' 'container not found|container.*not running|CONTAINER_EXITED|' \
    'no running task|connect to "[^"]*" .(Connection refused|No such file)'
}
