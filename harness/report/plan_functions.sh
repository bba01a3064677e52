k() { kubectl -n "$ns" "$@" </dev/null; }
say() { printf '%s\n' "$*" >&2; }
fail() { say "NOT DONE: $*"; exit 1; }
# query_failed MESSAGE: print the error instead of the result and fail, so that
# callers do not mistake a failed query for an empty result.
query_failed() { echo "$*"; exit 1; }

# pin_cluster [UID]: copy the current kubeconfig context to a private file, and
# verify that it leads to the plan's cluster. All steps use that copy, so a
# context switch or an edit of the kubeconfig cannot redirect them.
pin_cluster() {
  unpin_cluster
  trap unpin_cluster EXIT
  # In a pod, kubectl needs no context, and --minify would fail.
  pinned_context=$(kubectl config current-context 2>/dev/null </dev/null) ||
    pinned_context=''
  if ovnswap_kubeconfig=$(mktemp) && kubectl config view --flatten \
    ${pinned_context:+--minify} >"$ovnswap_kubeconfig" </dev/null; then
    verified_uid=$(pinned identify_cluster "$1") || verified_uid=''
  else
    say 'NOT DONE: failed to copy the kubeconfig (mktemp or kubectl config' \
      'view failed) -> fix the error above, then run the script again'
  fi
  if [ -z "$verified_uid" ]; then
    unpin_cluster
    case $- in *i*) return 1 ;; esac
    exit 1
  fi
  say "cluster: $verified_uid (context ${pinned_context:-not set})"
  # A recovery replaces the Raft cluster IDs, so resuming it requires the UID.
  [ -n "$plan_uid" ] || [ -z "$1$is_recovery" ] || resume_uid=$verified_uid
}
unpin_cluster() {
  [ -z "$ovnswap_kubeconfig" ] || rm -f "$ovnswap_kubeconfig"
  ovnswap_kubeconfig='' verified_uid=''
}
# pinned COMMAND...: run COMMAND with the copy of the kubeconfig. Plugins such
# as kubectl ko inherit it, and a shell that the script is pasted into does not.
pinned() (
  trap 'exit 1' HUP INT TERM
  [ -n "$ovnswap_kubeconfig" ] || exit 1
  export KUBECONFIG="$ovnswap_kubeconfig"
  "$@"
)
# query_uid: print the UID of the kube-system namespace, or fail.
query_uid() (
  found=$(k get namespace kube-system -o 'jsonpath={.metadata.uid}') &&
    printf '%s\n' "$found" | grep -Ex '[A-Za-z0-9-]+'
)
# require_uid: like query_uid, but retry while the API server is unavailable.
require_uid() (
  for delay in 3 3 3 3 3; do
    query_uid && exit 0
    sleep "$delay"
  done
  query_uid || fail 'cannot verify the cluster (failed to read the UID of the' \
    'kube-system namespace) -> check the connection, your credentials and' \
    'your permission to get that namespace, then run the script again'
)
wrong_cluster() {
  fail "wrong cluster (context ${pinned_context:-not set}: $*)" \
    '-> select the right context with kubectl config use-context, then run' \
    'the script again'
}
# identify_cluster [UID]: print the cluster's UID if the plan is for this
# cluster. If the plan has no UID, a server must report one of the plan's Raft
# cluster IDs. The operator's UID decides only if those IDs cannot.
identify_cluster() (
  found=$(require_uid) || exit
  [ "${1:-$found}" = "$found" ] || wrong_cluster "the UID is $found, not $1"
  # ovnswap lab sets this variable, so that any script can be practiced there.
  case $found in "$plan_uid" | "$OVNSWAP_LAB_UID") echo "$found"; exit ;; esac
  [ -z "$plan_uid" ] || wrong_cluster "the UID is $found, not $plan_uid"
  id='' cause='the input of the plan has neither a UID nor Raft cluster IDs'
  if [ -n "$raft_ids" ]; then
    cause='no server reports a Raft cluster ID'
    for id in $(for db in nb sb; do ask "$db"; done |
      awk '/^Cluster ID: [0-9a-f]+ [(]/ { print substr($4, 2, 36) }'); do
      case " $raft_ids " in *" $id "*) echo "$found"; exit ;; esac
      cause="the Raft cluster ID $id is not in the plan"
    done
    [ -z "$id" ] || [ -n "$is_recovery" ] || wrong_cluster "$cause"
  fi
  [ -z "$1" ] || { echo "$found"; exit; }
  fail "cannot verify the cluster ($cause) -> get the UID of the intended" \
    'cluster with kubectl --context NAME get namespace kube-system -o' \
    "'jsonpath={.metadata.uid}', then run: sh $script $next UID"
)
# verify_cluster: fail unless kubectl still reaches the verified cluster.
verify_cluster() (
  [ -n "$verified_uid" ] || fail 'the cluster is not verified (pin_cluster' \
    'failed or was skipped) -> paste the script again from its start'
  found=$(pinned require_uid) || exit
  [ "$found" = "$verified_uid" ] ||
    wrong_cluster "the UID is now $found, not $verified_uid"
)
# restrict_to_cluster COMMAND: print COMMAND with a guard, because the operator
# runs it in a shell whose kubectl may point to another cluster.
restrict_to_cluster() {
  printf 'if [ "$(%s %s)" = %s ]; then %s; else echo wrong cluster; fi\n' \
    'kubectl get namespace kube-system' "-o 'jsonpath={.metadata.uid}'" \
    "'${verified_uid:-unknown}'" "$1"
}

# pods [stopped]: print NAME|NODE|IP|PHASE|READY|SINCE|DELETED|NODE_IPS for each
# ovn-central pod. An empty list is an error unless the argument is given.
pods() (
  ready='{.status.conditions[?(@.type=="Ready")]'
  row='{.metadata.name}|{.spec.nodeName}|{.status.podIP}|{.status.phase}|'
  row="$row$ready.status}|$ready.lastTransitionTime}|"
  row="$row{.metadata.deletionTimestamp}|{.spec.containers[*]"
  row="$row.env[?(@.name==\"NODE_IPS\")].value}"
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
# live_nodes: print the Ready nodes, each surrounded by spaces.
live_nodes() (
  rows=$(kubectl get node --no-headers) && [ -n "$rows" ] ||
    query_failed 'error: failed to list the nodes'
  echo "$rows" | awk '$2 ~ /^Ready/ { printf " %s ", $1 }'
)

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

# read_raft MODE [IP...]: evaluate the output of `ask`. MODE selects the result:
#   trouble  the first health problem, ignoring the servers at the IPs
#   half     like trouble, but a minority of the other servers may be down
#   voter    like trouble, but the IPs may also have stale server IDs
#   members  the address of each member
#   leader   the node of the leader
#   at       the Raft addresses that any member lists at the IPs
read_raft() (
  what=$1
  shift
  awk -v what="$what" -v ignored=" $* " '
    function host(address) {
      gsub(/^[a-z]+:|:[0-9]+\)?$|\[|\]/, "", address)
      return address
    }
    function reaches(peer, other) {
      return links[peer] ~ ("[>-]" name[other] " ")
    }
    function disconnected(peer, other) {  # Applies to two followers.
      if (peer == other || peer == leader || other == leader) return 0
      if (index(links[peer], "(->" name[other] ")") == 0) return 0
      return reaches(peer, other) + reaches(other, peer) == 0
    }
    function bad(why) { if (trouble == "") trouble = why }
    $1 == "@" {
      ip = $2; node[ip] = $3; gone[ip] = $4; fresh = 1
      member[ip] = count[ip] = 0; lists[ip] = links[ip] = ""
      next
    }
    /^(Error from server|error: |Unable to connect|The connection to )/ {
      if (refused == "") refused = $0
    }
    fresh { name[ip] = $1; fresh = 0 }
    /^Cluster ID:/ { cluster[ip] = $3; votes[$3]++ }
    /^Status:/ { member[ip] = $0 == "Status: cluster member" }
    /^Role: leader/ { leads[ip] = 1 }
    /^Leader:/ { follows[ip] = $2 }
    /^(Adding|Removing) server/ { pending[ip] = 1 }
    /^Connections:/ { links[ip] = $0 " " }
    /^Log:/ { last[ip] = $NF - 1 }
    /^Entries not yet committed:/ { open[ip] = $NF }
    /^    [0-9a-f]+ \([0-9a-f]+ at / {
      server = host($4)
      count[ip]++
      lists[ip] = lists[ip] " " server
      raw[ip, count[ip]] = substr($4, 1, length($4) - 1)
      if ($0 ~ /\((adding|removing)/) pending[ip] = 1
      for (i = 5; i <= NF; i++) {
        if ($i ~ /^match_index=/) match_index[ip, server] = substr($i, 13) + 0
        if ($i ~ /^next_index=/ && $5 == "(self)")
          first[ip] = substr($i, 12) + 0
      }
    }
    END {
      for (peer in votes) if (votes[peer] > votes[ours]) ours = peer
      for (peer in leads)
        if (cluster[peer] == ours) { leader = peer; leaders++ }
      if (leaders == 0) bad(refused == "" ? "no leader" : refused)
      if (leaders > 1) bad("several servers claim leadership")
      if (pending[leader]) bad("a server is being added or removed")
      if (last[leader] - open[leader] < first[leader])
        bad("the leader has not committed an entry of its term")
      total = split(lists[leader], hosts, " ")
      for (i = 1; i <= total; i++) {
        peer = hosts[i]
        who = "the server at " peer
        if (seen[peer]++ &&
            (what == "voter") * index(ignored, " " peer " ") == 0)
          bad("two servers are configured at " peer)
        if (index(ignored, " " peer " ")) continue
        rest++
        if (what == "half" && member[peer] == 0) { down++; continue }
        if (member[peer] == 0) bad(who " is down or is not a member")
        if (gone[peer] != "") bad(who " is terminating")
        if (cluster[peer] != ours) bad(who " has another cluster ID")
        if (peer != leader && follows[peer] != name[leader])
          bad(who " does not follow the leader")
        if (count[peer] != total) bad(who " has an outdated member list")
        if (last[leader] - match_index[leader, peer] > 16 && peer != leader)
          bad(who " lags behind the leader")
        for (k = 1; k <= total; k++) {
          if (index(ignored, " " hosts[k] " ")) continue
          if (disconnected(peer, hosts[k])) bad(who " cannot reach " hosts[k])
        }
      }
      if (down * 2 >= rest && down) bad("too many servers are down")
      if (what ~ /^(trouble|half|voter)$/ && trouble != "") print trouble
      if (what == "leader" && leader != "") print node[leader]
      for (peer in count) if (index(ignored, " " peer " ") == 0)
        entries += count[peer]
      if (what == "at" && entries == 0) {
        print refused == "" ? "error: no server reported members" : refused
        exit 1
      }
      if (what == "members") for (i = 1; i <= total; i++) print hosts[i]
      if (what == "at") for (peer in count) {
        if (index(ignored, " " peer " ")) continue
        for (i = 1; i <= count[peer]; i++)
          if (index(ignored, " " host(raw[peer, i]) " ")) print raw[peer, i]
      }
    }'
)

# until_so SECONDS DESCRIPTION COMMAND...: poll until COMMAND succeeds with no
# output. COMMAND prints the reason to keep waiting.
until_so() (
  left=$1 what=$2 last_reason='' end='
'
  shift 2
  while why=$("$@") || why=${why:-"$1 failed"}; [ -n "$why" ]; do
    why=${why%%"$end"*}
    [ "$why" = "$last_reason" ] || say "  waiting for $what: $why"
    last_reason=$why left=$((left - 3))
    case $why in  # Retrying cannot fix these errors.
      *\(Forbidden\)* | *\(BadRequest\)* | *Unauthorized*) left=0 ;;
    esac
    [ "$left" -gt 0 ] || fail "$what: $why"
    sleep 3
  done
)

trouble_of() { ask "$1" | { shift; read_raft "${asked:-trouble}" "$@"; }; }
# trouble [IP...]: print the first health problem of nb or sb, ignoring the IPs.
trouble() (
  for db in nb sb; do
    why=$(trouble_of "$db" "$@")
    [ -z "$why" ] || { echo "$db: $why"; break; }
  done
  keep_nb_listed || exit 0
  [ -z "$why" ] || exit 0
  keep_together
)
# in_order [IP...]: wait until nb and sb are healthy, ignoring the IPs.
in_order() { until_so 300 'healthy nb and sb' trouble "$@"; }

# keep_together: the old and the new node cannot reach each other. If each leads
# one database, transfer leadership away from the new node.
keep_together() (
  [ -n "$leaving" ] && [ -n "$joining" ] || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  case "$nb $sb" in
    "$leaving $joining") transfer_leadership sb "$joining" ;;
    "$joining $leaving") transfer_leadership nb "$joining" ;;
    *) exit 0 ;;
  esac
  echo "the two leaders are on $leaving and $joining, which cannot connect"
)
transfer_leadership() {
  k exec "$(pod_on "$2")" -c ovn-central -- ovn-appctl \
    -t "/var/run/ovn/ovn$1_db.ctl" cluster/failure-test transfer-leadership \
    >/dev/null 2>&1
}

# keep_nb_listed: keep the leader of nb in every pod's NODE_IPS, and in that of
# the next pod. Otherwise ovn-northd may stall sb, and a pod cannot start if
# OVN_VERSION_COMPATIBILITY is set. Starting pods take precedence. Running pods
# do not count while a server is stopping, because it could become the leader.
# If the leader is missing, transfer leadership, print why and fail.
keep_nb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(echo "$rows" | awk -F'|' -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    function report(count,  node, i, missing, out, listed) {
      for (node in ready) {
        missing = 0
        for (i = 1; i <= count; i++) missing += has(lists[i], ready[node]) == 0
        if (missing) out = out " " node " "; else listed++
      }
      if (listed) print out
      return listed
    }
    $7 == "" && $5 == "True" { ready[$2] = $3; running[$2] = $8 }
    $7 != "" && $5 == "True" { stopping[$2] = 1 }
    $7 == "" && $5 != "True" && has($8, $3) && has(new, $3) { lists[++n] = $8 }
    END {
      if (n == 0) lists[++n] = new
      all = n
      for (node in running) lists[++all] = running[node]
      for (node in stopping) if ((node in ready) == 0) all = n
      if (report(all) == 0) report(n)
    }')
  [ -n "$unlisted" ] || exit 0
  leader=$(ask nb | read_raft leader)
  case $unlisted in
    *" $leader "*) [ -n "$leader" ] || exit 0 ;;
    *) exit 0 ;;
  esac
  transfer_leadership nb "$leader"
  query_failed "nb leader $leader is not in NODE_IPS of every pod"
)

# leads NODE: request a transfer of each database that NODE leads, and print it.
leads() (
  for db in nb sb; do
    [ "$(ask "$db" | read_raft leader)" = "$1" ] || continue
    transfer_leadership "$db" "$1"
    echo "$1 is still the $db leader"
  done
  keep_nb_listed || exit 0
)
# move_leaders NODE: try for 20 seconds to move leadership away from NODE. This
# is optional, because it only saves the clients from waiting for an election.
move_leaders() {
  until_so 20 'a leadership transfer' leads "$1" ||
    say '  Continuing without the transfer, so writes may pause briefly.'
}

# look NODE... -- [IP...]: run the initial checks. Exactly these nodes must have
# the label, and all servers except those at the IPs must be healthy.
look() (
  nodes=''
  while [ "$1" != -- ]; do nodes="$nodes $1"; shift; done
  shift
  # shellcheck disable=SC2086 # Split the list into node names.
  labelled $nodes && until_so 9 'healthy database files' damaged "$@" &&
    in_order "$@" && check_strategy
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
# damaged [IP...]: print the storage errors of all servers except those at the
# IPs.
damaged() (
  for db in nb sb; do
    ask "$db" ovsdb-server/get-db-storage-status |
      awk -v db="$db" -v ignored=" $* " '
        function report_missing() {
          if (asked) print db " at " ip ": no response"
        }
        ip == "" && $1 != "@" { print db ": " $0; next }
        $1 == "@" {
          report_missing()
          ip = $2; asked = index(ignored, " " ip " ") == 0
          next
        }
        { asked = 0 }
        $0 == "status: ok" || index(ignored, " " ip " ") { next }
        /^(status|Error from server|error): / || /^Error from server / {
          print db " at " ip ": " $0
        }
        END { report_missing() }'
  done
)
# labelled NODE...: fail unless exactly these nodes have the label.
labelled() (
  names='jsonpath={.items[*].metadata.name}'
  have=$(kubectl get node -l "$label" -o "$names") ||
    fail 'failed to list the nodes'
  have=$(echo "$have" | tr ' ' '\n' | sort | tr '\n' ' ')
  [ "$have" = "$(printf '%s\n' "$@" | sort | tr '\n' ' ')" ] && exit 0
  say 'Create a new plan, and include the output of this command as input:'
  say "  $(restrict_to_cluster 'kubectl get node -o wide --show-labels')"
  fail "the nodes with the label $label do not match the plan: $have"
)
# set_label NODE EXPECTED...: add the label, then verify the labeled nodes.
set_label() { edit_label "$label" "$@"; }
# take_label NODE EXPECTED...: remove the label, then verify the labeled nodes.
take_label() (
  case $looked_up$label in yes*kubernetes.io/* | yes*k8s.io/*)
    fail "the platform restores $label: see ovnswap explain platform-label" ;;
  esac
  edit_label "${label%%=*}-" "$@"
)
edit_label() (
  case $label in *,*)
    fail "ovn-central selects nodes by more than one label: $label" ;;
  esac
  edit=$1 node=$2
  shift 2
  kubectl label --overwrite node "$node" "$edit" && labelled "$@"
)

# back_up nb|sb [NODE]: save a backup from NODE (default: the leader) in the
# current directory. The server provides the rows, and the pod then loads the
# copy with an invalid last record, which ovsdb-tool reports only if it has
# accepted all others. If memory is short, the member's file is saved instead.
# The chmod is needed because Kube-OVN removes the execute permission from
# directories in /etc/ovn when a pod starts.
back_up() (
  umask 077
  node=${2:-$(ask "$1" | read_raft leader)}
  [ -n "$node" ] || fail "$1 has no leader"
  file=ovn$1_db.$node.$(date +%Y%m%d-%H%M%S).backup
  copy='
    load() {
      length=$(wc -c <"$1") || return;
      echo "OVSDB JSON 17 03c5d1d426aca0aead4637100a86349e878452ee" >>"$1";
      echo "{\"EndOfFile\":{}}" >>"$1";
      said=$(ovsdb-tool query "$1" "[]" 2>&1) && code=0 || code=$?;
      truncate -s "$length" "$1" || return;
      case $code:$said in
        *"No table named EndOfFile.") return 0 ;;
        0:*) code=1 said="a transaction violates a constraint" ;;
      esac;
      echo "the copy does not load completely: $said" | cut -c -300 >&2;
      return "$code";
    };
    dump() (
      [ "$size" -le 102400 ] || exit;
      if [ -n "$free" ]; then
        [ "$free" -ge "$((40 * size))" ] || exit;
        ulimit -c 0;
        ulimit -v "$((free / 2))";
        ulimit -f "$(($(df --output=avail -B 1K /etc/ovn | tail -n 1)))";
      fi 2>/dev/null;
      socket=unix:/var/run/ovn/ovn$1_db.sock;
      ovsdb-client --timeout=120 backup "$socket" "$2" >"$3" && load "$3";
    );
    cd /etc/ovn || exit;
    file=ovn$1_db.db d=ovnswap-copy;
    size=$(du -k "$file" | cut -f 1);
    if [ "$(df -B 2K --output=avail . | tail -n 1)" -lt "$size" ]; then
      echo "no room for a copy" >&2; exit 1;
    fi;
    free=$(cat /proc/meminfo 2>/dev/null | sed -n "s/^MemAvailable: *//p");
    free=${free% kB};
    g=/sys/fs/cgroup; m=$g/memory/memory;
    max=$(cat $g/memory.max $m.limit_in_bytes 2>/dev/null);
    case $max in "" | max) ;; *)
      used=$(cat $g/memory.current $m.usage_in_bytes 2>/dev/null);
      cache=$(cat $g/memory.stat $m.stat 2>/dev/null | grep ^inactive_file);
      cache=${cache#* }; own=$(((max - used + cache) / 1024));
      [ "$own" -gt "$free" ] 2>/dev/null || free=$own ;;
    esac;
    chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d;
    if dump "$1" "$2" $d/db; then cat $d/db; else
      echo "warning: saving the clustered file, which is not verified;" >&2;
      echo "to verify and convert it, run: ovnswap convert FILE NEW_FILE" >&2;
      cat "$file";
    fi;
    code=$?; rm -rf $d; exit $code
  '
  schema=OVN_Northbound
  [ "$1" = nb ] || schema=OVN_Southbound
  k exec "$(pod_on "$node")" -c ovn-central -- \
    sh -c "$copy" sh "$1" "$schema" >"$file" && [ -s "$file" ] &&
    say "  $file" && exit 0
  fail "the backup failed, and $file is incomplete"
)

# running_pods: print the ovn-central pods that remain on Ready nodes.
running_pods() (
  live=$(live_nodes) || query_failed "$live"
  rows=$(pods stopped) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v live="$live" \
    '$2 && index(live, " " $2 " ") { print $1 " runs on " $2 }'
)
# stop_central nb|sb... [-- CLUSTER...]: scale ovn-central to zero. Refuse if
# one of the databases has a leader, unless it is in one of the given clusters,
# which were bootstrapped after the data was lost.
stop_central() (
  rows=$(pods stopped) || fail "$rows"
  for db in "$@"; do
    [ "$db" != -- ] || break
    [ -n "$rows" ] || break
    replies=$(ask "$db")
    unknown=$(echo "$replies" | grep -E \
      '^(error: kubectl|Unable to connect|The connection)|Forbidden|Unauthorized')
    [ -z "$unknown" ] || fail "failed to check for a leader of $db: $unknown"
    # An interactive bash cannot parse a multi-line string inside "$(...)".
    program='/^Cluster ID:/ { cluster = substr($4, 2, 36) }
      /^Role: leader/ && index(made, " " cluster " ") == 0'
    [ -z "$(echo "$replies" | awk -v made=" $* " "$program")" ] ||
      fail "$db has a leader, so it does not need recovery"
  done
  k scale deployment ovn-central --replicas=0 &&
    until_so 300 'ovn-central to stop' running_pods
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

# central JSONPATH: print a field of the ovn-central Deployment.
central() { k get deployment ovn-central -o "jsonpath=$1"; }
ips() {
  central '{.spec.template.spec.containers[*].env[?(@.name=="NODE_IPS")].value}'
}
# override_min_ready: set minReadySeconds to 30. Save the previous value in an
# annotation, from which restore_min_ready or ovnswap resume restores it.
override_min_ready() (
  now=$(central '{.spec.minReadySeconds}') || fail 'failed to read ovn-central'
  case $now in
    30) ;;
    '' | 0) patch_min_ready 30 null ;;
    *) patch_min_ready 30 "\"$now\"" ;;
  esac
)
restore_min_ready() (
  path="{.metadata.annotations['ovnswap/previous-min-ready-seconds']}"
  now=$(central '{.spec.minReadySeconds}') && saved=$(central "$path") ||
    fail 'failed to read ovn-central'
  printf '%s\n' "$saved" | grep -Eqx '[0-9]+' || saved=0
  [ "$now" != 30 ] || [ "$saved" = 30 ] || patch_min_ready "$saved" null
)
patch_min_ready() (
  meta="{\"annotations\":{\"ovnswap/previous-min-ready-seconds\":$2}}"
  k patch deployment ovn-central \
    -p "{\"metadata\":$meta,\"spec\":{\"minReadySeconds\":$1}}"
)
# hold: pause the rollout, retrying for up to 60 seconds.
hold() { until_so 60 'the rollout to pause' try_pause; }
try_pause() {
  [ "$(central '{.spec.paused}')" = true ] ||
    k rollout pause deployment/ovn-central >&2 || echo 'kubectl failed'
}
# release: resume the rollout if it is paused.
release() {
  paused=$(central '{.spec.paused}') || fail 'failed to read ovn-central'
  [ "$paused" = true ] || return 0
  k rollout resume deployment/ovn-central
}
# resume: resume the rollout permanently. Refuse if outdated pods remain,
# because they would restart without health checks.
resume() (
  old=$(old_pods)
  [ -z "$old" ] || fail "cannot resume the rollout with outdated pods: $old"
  release
)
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
not_yet_voter() (
  keep_nb_listed || exit 0
  for db in nb sb; do
    ask "$db" | read_raft members | grep -qx "$1" ||
      { echo "it has not joined $db yet"; exit; }
  done
  shift
  asked=voter
  trouble "$@"
)
wait_back() {
  until_so 60 "$1" not_yet_voter "$1" || say "  $1 has not rejoined yet."
}
# wait_voter IP [DOWN_IP...]: wait until IP is a caught-up voter in nb and sb.
wait_voter() { until_so 600 "$1" not_yet_voter "$@"; }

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

# listed nb|sb IP: print the Raft addresses that other members list at IP.
listed() (
  at=$(ask "$1" | read_raft at "$2") || query_failed "$at"
  [ -z "$at" ] || echo "$at" | sort -u
)
# kick nb|sb IP: remove the server by its Raft address through another member,
# and wait until no member lists it. A pod that has left one database fails its
# health check, which also stops its other server. Between the two kicks, a
# minority of the servers may therefore be down.
kick() (
  db=OVN_Northbound other=sb asked=half then=trouble
  [ "$1" = nb ] || db=OVN_Southbound other=nb
  [ -z "$(listed "$other" "$2")" ] || asked=trouble then=half
  server=$(listed "$1" "$2") || fail "$server"
  if [ -n "$server" ]; then
    until_so 90 "$1" trouble_of "$1" "$2" || exit
    [ "$(echo "$server" | wc -l)" -eq 1 ] ||
      fail "two servers are configured at $2"
    leader=$(ask "$1" | read_raft leader)
    pod=$(pods | awk -F'|' -v ip="$2" -v leader="$leader" \
      '$3 != ip && $5 == "True" { pod = $1; if ($2 == leader) exit }
       END { print pod }')
    k exec "$pod" -c ovn-central -- ovn-appctl -t "/var/run/ovn/ovn$1_db.ctl" \
      cluster/kick "$db" "$server" || exit
  fi
  asked=$then
  until_so 60 "$1" listed "$1" "$2" && until_so 60 "$1" trouble_of "$1"
)

# scale_in_blocker REPLICAS: print a reason to wait if scaling down would delete
# a Ready pod, or could delete the NotReady pod of a remaining member.
# Kubernetes shrinks the largest ReplicaSet, and deletes unscheduled pods first.
scale_in_blocker() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v n="$1" '
    $7 == "" { all++; size[$8]++; idle[$8] += $5 != "True" }
    $7 == "" { ready += $5 == "True"; unscheduled += $2 == "" }
    END {
      for (set in size) if (size[set] > most) most = size[set]
      for (set in size) if (size[set] == most && idle[set] < all - n)
        { print "scaling down would delete a Ready pod"; exit }
      if (ready < n && unscheduled == 0) print "too few pods are Ready"
    }'
)
# scale_in REPLICAS: scale down as soon as that deletes no Ready pod.
scale_in() (
  now=$(central '{.spec.replicas}') && [ -n "$now" ] ||
    fail 'failed to read the replica count of ovn-central'
  [ "$now" -gt "$1" ] || exit 0
  until_so 180 'a pod that is safe to delete' scale_in_blocker "$1" &&
    k scale deployment ovn-central --replicas="$1"
)
no_pod() { [ -n "$(pod_on "$1")" ] || echo 'not scheduled yet'; }
wait_pod() { until_so 120 "a pod on $1" no_pod "$1" && in_order; }
still_ready() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" |
    awk -F'|' -v n="$1" '$2 == n && $7 == "" && $5 == "True" { print $1 }'
)
wait_not_ready() {
  until_so 180 "the pod on $1 to be NotReady" still_ready "$1" && return
  pod=$(pod_on "$1") && [ -n "$pod" ] && k delete pod "$pod"
}

# quoted_directory: print the database directory as one shell word, for a
# command that the operator pastes on a node.
quoted_directory() (
  [ -n "$directory" ] || fail 'the database directory is unknown'
  [ "$(printf '%s\n' "$directory" | wc -l)" -eq 1 ] ||
    fail 'the database directory contains a line break'
  printf '%s\n' "$directory" |
    sed "\\|[^A-Za-z0-9_./-]|{ s/'/'\\\\''/g; s/.*/'&'/; }"
)
# clear_files NODE IP: ask the operator to rename the database files on NODE.
clear_files() (
  for db in nb sb; do
    server=$(listed "$db" "$2") || fail "$server"
    [ -z "$server" ] || fail "$2 is still a member of $db"
  done
  quoted=$(quoted_directory) || exit
  person "On $1, run:  if [ \"\$(ip addr show to $2)\" ]; \
then cd $quoted && \
for f in ovnnb_db.db ovnnb_db.hdr ovnsb_db.db ovnsb_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done; \
else echo wrong node; fi"
)

# would_found IP nb|sb: without a database file, the first node in NODE_IPS
# bootstraps a second cluster or fails to start, unless another node in that
# list is the leader. If so, transfer leadership, print why and fail.
would_found() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  own=$(echo "$rows" | awk -F'|' -v ip="$1" '$3 == ip && $7 == "" { print $8 }')
  for db in nb "$2"; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || query_failed "$db has no leader"
    at=$(echo "$rows" | awk -F'|' -v n="$leader" '$2 == n { print $3; exit }')
    for list in $new $own; do
      case $list, in "$1",*) ;; *) continue ;; esac
      case ${list#"$1"}, in *",$at,"*) continue ;; esac
      transfer_leadership "$db" "$leader"
      query_failed "$1 would not find the $db leader $leader in its NODE_IPS"
    done
  done
)
# set_aside nb|sb NODE IP: rename the database files through the pod on NODE. If
# that fails, ask the operator to do it on the node.
set_aside() (
  until_so 60 'a leadership transfer' would_found "$3" "$1" || exit
  move="for f in ovn$1_db.db ovn$1_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done"
  pod=$(still_ready "$2") || fail "$pod"
  [ -n "$pod" ] &&
    k exec "$pod" -c ovn-central -- sh -ec "cd /etc/ovn; $move" && exit 0
  quoted=$(quoted_directory) || exit
  person "On $2, run:  if [ \"\$(ip addr show to $3)\" ]; \
then cd $quoted && $move; else echo wrong node; fi"
)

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
  echo "$rows" |
    awk -F'|' -v live="$live" -v new="$new" -v only="$2" '
      index(live, " " $2 " ") == 0 { next }
      $5 "" != new "" && $3 == "" { print $1 " has old OVN_DB_IPS"; next }
      only == "" && ($4 != "True" || $3) { print $1 " is not Ready" }'
)
wait_clients() { until_so 600 "$1" stale "deployment/$1"; }
# restart_agents DAEMONSET COUNT: wait for the rollout. If the DaemonSet cannot
# finish it alone, delete its outdated pods, COUNT at a time.
restart_agents() (
  how=$(k get daemonset "$1" -o 'jsonpath={.spec.updateStrategy.type}')
  down=$(kubectl get node --no-headers | awk '$2 ~ /^NotReady/ { print $1 }')
  [ -z "$down" ] || say "  Skipping nodes that are NotReady: $down"
  if [ "$how" != OnDelete ] && [ -z "$down" ]; then
    k rollout status "daemonset/$1" || exit
  fi
  while outdated=$(stale "daemonset/$1" old) || fail "$outdated"
    [ -n "$outdated" ]; do
    echo "$outdated" | head -n "$2" | while read -r pod _; do
      k delete pod "$pod" --wait=false
    done
    until_so 300 "$1" unready_of "daemonset/$1" || exit
  done
  until_so 300 "$1" stale "daemonset/$1"
)
unready_of() { stale "$1" | grep -v 'has old OVN_DB_IPS' || true; }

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

# person TEXT: print TEXT and wait until the operator enters go. Discard any
# input that was pasted earlier, so that it is not taken as the confirmation.
person() (
  say "$1"
  tty=$(stty -g </dev/tty) || fail 'confirmation requires a terminal'
  stty -icanon min 0 time 3 </dev/tty
  lost=''
  while [ -n "$(dd bs=4096 count=1 2>/dev/null </dev/tty)" ]; do lost=yes; done
  stty "$tty" </dev/tty
  [ -z "$lost" ] ||
    say "  Ignored the remaining pasted lines. Paste again from step $next."
  while printf 'Type go to continue: ' >/dev/tty; do
    IFS= read -r answer </dev/tty || exit 1
    [ "$answer" != go ] || exit 0
  done
)
# person_runs TEXT COMMAND: ask the operator to run a kubectl command.
person_runs() { person "$1: $(restrict_to_cluster "$2")"; }
# Run the command in $1, then ask the operator to wait for the condition
# in $2.
typed() { say "+ $1" && eval "$1" && person "Wait until $2"; }

# step NUMBER TITLE COMMAND...: run the step only if it is the next one.
step() {
  [ "$1" -ge "$next" ] || return 0
  if [ "$1" -gt "$next" ]; then
    say "step $1 was not run, because step $next must run first"
    return 1
  fi
  title=$2
  shift 2
  say "step $next: $title"
  verify_cluster && { note running; pinned "$@"; } &&
    next=$((next + 1)) && return 0
  stopped $?
  case $- in *i*) return 1 ;; esac
  exit 1
}
# stopped CODE: report where the script stopped and how to resume. Exit code 3
# means that a new plan is required.
stopped() {
  note stopped
  case $unsafe in
    *" $next "*) say 'It is not safe to stop here. Continue soon.' ;;
  esac
  if [ "$1" = 3 ]; then
    say "STOPPED at step $next. Run ovnswap status, then create a new plan."
  else
    say "STOPPED at step $next. To continue, run:" \
      "sh $script $next${resume_uid:+ $resume_uid}"
  fi
}
# note STATE: record progress on the Lease ovnswap, as ovnswap apply does, so
# that ovnswap status can show it. The records of other runs are kept.
note() (
  [ -n "$changes" ] && [ -n "$verified_uid" ] || exit 0
  export KUBECONFIG="$ovnswap_kubeconfig"
  # Before a step runs, the cluster has just been verified.
  [ "$1" = running ] || [ "$(query_uid)" = "$verified_uid" ] || exit 0
  path="{.metadata.annotations['ovnswap/runs']}"
  runs=$(k get lease ovnswap -o "jsonpath=$path") ||
    kubectl -n "$ns" create -f - <<END || exit 0 # Keep unread records.
{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
 "metadata": {"name": "ovnswap"}, "spec": {}}
END
  own="{\"run_id\":\"$run\",$record,\"step\":\"$next/$steps $title\","
  own="$own\"who\":\"$(id -un)\",\"host\":\"$(uname -n)\",\"state\":\"$1\"}"
  others=$(printf %s "$runs" | sed "s/,*{\"run_id\":\"$run\"[^}]*}//
    s/]\$//; s/^\[,*//")
  k annotate lease ovnswap --overwrite "ovnswap/runs=[$others${others:+,}$own]"
) >/dev/null 2>&1
# phase NUMBER TEXT: ask for confirmation before step NUMBER.
phase() {
  [ "$1" -le "$next" ] || return 0
  title=$2
  if [ "$1" -lt "$next" ] || person "$2"; then
    changes=yes
    return 0
  fi
  case $- in *i*) return 1 ;; esac
  exit 1
}
