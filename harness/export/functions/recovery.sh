# Stop ovn-central for a recovery, and reset its clients afterwards.

# unknown_states REPLIES: print the output of each query on a Ready node that
# shows neither a server's role, nor that it has stopped or has no cluster.
unknown_states() (
  known="Role: |unknown cluster|is not a valid command|$(stop_pattern)"
  program='$1 == "@" { printf "%s%s:", end, $3; end = "\n"; next }
    { printf " %s", $0 }
    END { printf "%s", end }'
  unknown=$(echo "$1" | awk "$program" | grep -Eiv "$known")
  [ -n "$unknown" ] || exit 0
  live=$(live_nodes) || query_failed "$live"
  echo "$unknown" | awk -F: -v live="$live" 'index(live, " " $1 " ")'
)

# stop_central nb|sb... [-- CLUSTER...]: scale ovn-central to zero. Refuse if
# one of the databases has a leader, unless it is in one of the given clusters,
# which were bootstrapped after the data was lost.
stop_central() (
  require_no_leader "$@" || exit
  k scale deployment ovn-central --replicas=0 &&
    until_so 300 'ovn-central to stop' running_pods
)

# reconnect_agents IP...: give these sb addresses to each ovn-controller that
# uses none of them. A failure does not stop the plan, because the rollout of
# ovs-ovn reconnects that node later.
reconnect_agents() (
  live=$(live_nodes) || fail "$live"
  row='{.metadata.name}|{.spec.nodeName}{"\n"}'
  rows=$(k get pod -l app=ovs -o "jsonpath={range .items[*]}$row{end}") &&
    [ -n "$rows" ] || fail 'failed to list any pod with label app=ovs'
  echo "$rows" | while IFS='|' read -r pod node; do
    case $live in *" $node "*) reconnect_controller "$pod" "$@" ;; esac
  done
)

# reconnect_controller POD IP...: the current value has the protocol and port.
reconnect_controller() (
  pod=$1
  shift
  # shellcheck disable=SC2016 # The shell in the container expands the script.
  script='key=external_ids:ovn-remote new=
    old=$(ovs-vsctl --timeout=5 get Open_vSwitch . $key | tr -d \")
    case $old in tcp:* | ssl:*) ;; *) exit 1 ;; esac
    for ip in "$@"; do
      case $old in *"[$ip]"*) exit 0 ;; esac
      new="$new,${old%%:*}:[$ip]:${old##*:}"
    done
    ovs-vsctl --timeout=5 --no-wait set Open_vSwitch . "$key=${new#,}"'
  for _ in 1 2 3; do
    k exec "$pod" -c openvswitch -- sh -c "$script" sh "$@" && exit
  done
  say "  NOT RECONNECTED until the rollout replaces it: $pod"
)

# reset_agents: reset the sb index that each ovn-controller remembers. Otherwise
# it rejects the new, shorter log as stale data. Nodes that are down are
# skipped, because a restart also resets the index.
reset_agents() (
  live=$(live_nodes) || fail "$live"
  row='{.metadata.name}|{.spec.nodeName}{"\n"}'
  agents='app in (ovs,ovs-dpdk)'
  rows=$(k get pod -l "$agents" -o "jsonpath={range .items[*]}$row{end}") &&
    [ -n "$rows" ] || fail 'failed to list any pod with label app=ovs'
  left=$(echo "$rows" | while IFS='|' read -r pod node; do
    case $live in *" $node "*) ;; *) continue ;; esac
    until_so 60 "$pod" try_reset_controller "$pod" || echo "$pod"
  done)
  [ -z "$left" ] || fail "failed to reset ovn-controller in:" $left
)

try_reset_controller() {
  k exec "$1" -c openvswitch -- \
    ovn-appctl -t ovn-controller sb-cluster-state-reset >/dev/null 2>&1 ||
    echo 'ovn-controller is not responding'
}

# compact_log nb|sb [DOWN_IP...]: compact the log on every member, so that no
# server keeps the bootstrap snapshot, which lists only the first member. The
# leader comes last, because a long compaction can cause an election.
compact_log() (
  db=$1 schema=OVN_Northbound
  [ "$db" = nb ] || schema=OVN_Southbound
  shift
  asked=voter
  in_order "$@" || exit
  leader=$(ask "$db" | read_raft leader)
  nodes=$(ask "$db" | awk '$1 == "@" { node = $3 }
    $0 == "Status: cluster member" { print node }')
  [ -n "$leader" ] && [ -n "$nodes" ] || fail "failed to query the $db servers"
  for node in $(echo "$nodes" | grep -vxF "$leader") "$leader"; do
    until_so 300 "the compaction of $db on $node" try_compact "$node" &&
      in_order "$@" || exit
  done
)

# try_compact NODE: compact the log of $db on NODE, or print a reason to wait.
try_compact() (
  pod=$(pod_on "$1")
  appctl="ovn-appctl -t /var/run/ovn/ovn${db}_db.ctl"
  # shellcheck disable=SC2086 # Split $appctl into a command and arguments.
  status=$(k exec "$pod" -c ovn-central -- $appctl cluster/status $schema 2>&1)
  # The request crashes a joining server. A snapshot covers only the applied
  # entries, which must include the current membership.
  for line in 'Status: cluster member' 'Entries not yet applied: 0'; do
    echo "$status" | grep -qxF "$line" ||
      query_failed "the server does not report '$line'"
  done
  # shellcheck disable=SC2086
  reply=$(k exec "$pod" -c ovn-central -- \
    $appctl ovsdb-server/compact $schema 2>&1) && exit
  # The server refuses if it has no entries since its last compaction.
  case $reply in *'duplicate snapshot'*) exit 0 ;; esac
  query_failed "$reply"
)
