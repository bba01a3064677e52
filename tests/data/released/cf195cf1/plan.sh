#!/bin/sh
# plan:    remove kube-ovn-control-plane2 (172.18.0.4): 25 steps, 5 minutes
# lab:     this plan is not for a real cluster (a simulated lab)
# writes:  pause for about 1 s in nb and 2 s in sb (simulated; some runs and
#          real clusters pause longer)
# pods:    new pods wait for an address while kube-ovn-controller restarts
# ovs-ovn: 0 restarts with flow handover, 4 without, at most 1 at a time.
#          Without a handover, a node's pods can lose traffic until
#          ovn-controller has downloaded sb and reinstalled the flows
# note:    the 2 remaining members cannot tolerate a failure. Add a node soon,
#          or keep 3 voters throughout by replacing this one instead:
#          ovnswap plan replace NODE --with SPARE
# note:    before the Kube-OVN installer runs again, make sure that its values,
#          inventory or node label select exactly 172.18.0.3,172.18.0.5. An old
#          list with 172.18.0.4 can make that node bootstrap a second, empty
#          cluster. For the setting, see
#          docs/how-to/change-a-node.md#update-the-installer
# digest:  388eb34bda268f1d
#
# sh plan.sh      Run the plan. The script asks for confirmation before each
#                 phase, verifies each step and stops if a check fails.
# sh plan.sh 9    Resume at step 9 after the script stopped there.
# sh plan.sh 1 UID
#                 Name the cluster by the UID of its kube-system namespace. The
#                 script asks for this if it cannot identify the cluster.
#
# The script pins the current kubeconfig context, and verifies the cluster
# before each step. Check your context before you copy an undo command.
#
# You can also paste it into bash, either whole or the functions first and then
# one step at a time. A step that is out of order does not run.
#
# Not enforced by this script:
# - LAST-COPY-KEPT: A node's database files are renamed only if the leader has
#   all of their data. An export cannot read files on a node. It only renames
#   them, so keep the renamed files.
#

k() { kubectl -n "$ns" "$@" </dev/null; }

say() { printf '%s\n' "$*" >&2; }

fail() { say "NOT DONE: $*"; exit 1; }

# query_failed MESSAGE: print the error instead of the result and fail, so that
# callers do not mistake a failed query for an empty result.
query_failed() { echo "$*"; exit 1; }

# give_up MESSAGE...: report a problem that waiting cannot fix. Exit code 4
# makes until_so fail immediately.
give_up() { echo "$*"; exit 4; }

# until_so SECONDS DESCRIPTION COMMAND...: poll until COMMAND succeeds with no
# output. COMMAND prints the reason to keep waiting.
until_so() (
  left=$1 what=$2 last_reason='' end='
'
  shift 2
  while why=$("$@"); code=$?; [ "$code$why" != 0 ]; do
    why=${why%%"$end"*}
    why=${why:-"$1 failed"}
    [ "$code" != 4 ] || fail "$why"
    [ "$why" = "$last_reason" ] || say "  waiting for $what: $why"
    last_reason=$why left=$((left - 3))
    case $why in  # Retrying cannot fix these errors.
      *\(Forbidden\)* | *\(BadRequest\)* | *Unauthorized*) left=0 ;;
    esac
    [ "$left" -gt 0 ] || fail "$what: $why"
    sleep 3
  done
)

# try_for SECONDS COMMAND...: like until_so, but continue after the timeout.
try_for() (
  seconds=$1
  shift
  until_so "$seconds" "$1" "$@" 2>/dev/null || true
)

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

address_of() { pods | awk -F'|' -v node="$1" '$2 == node { print $3; exit }'; }

# live_nodes: print the Ready nodes, each surrounded by spaces.
live_nodes() (
  rows=$(kubectl get node --no-headers) && [ -n "$rows" ] ||
    query_failed 'error: failed to list the nodes'
  echo "$rows" | awk '$2 ~ /^Ready/ { printf " %s ", $1 }'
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

# read_raft MODE [IP...]: evaluate the output of `ask`. MODE selects the result:
#   trouble  the first health problem, ignoring the servers at the IPs
#   half     like trouble, but a minority of the other servers may be down
#   voter    like trouble, but the IPs may also have stale server IDs
#   repair   like trouble, but the IPs may also be joining or claim leadership,
#            and any address with stale server IDs is ignored
#   members  the address of each member
#   states   the address of each member, followed by "live" or "down"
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
    function is_ignored(peer) { return index(ignored, " " peer " ") }
    function is_repaired(peer) {
      return what ~ /^(repair|states)$/ && is_ignored(peer)
    }
    function note_joining(address) {
      if (is_repaired(host(address)) == 0) pending[ip] = 1
    }
    function is_live(peer, id) {
      if (member[peer] == 0 || cluster[peer] != ours) return 0
      if (name[peer] != id || (id in rival)) return 0
      return follows[peer] != "unknown"
    }
    $1 == "@" {
      ip = $2; node[ip] = $3; gone[ip] = $4; fresh = 1
      member[ip] = count[ip] = 0; lists[ip] = links[ip] = ""
      next
    }
    /^(Error from server|error: |Unable to connect|The connection to )/ {
      if (refused == "") refused = $0
    }
    fresh { name[ip] = $1; fresh = 0 }
    /^Cluster ID:/ && $3 != "not" { cluster[ip] = $3; votes[$3]++ }
    /^Status:/ { member[ip] = $0 == "Status: cluster member" }
    /^Role: leader/ { leads[ip] = 1 }
    /^Leader:/ { follows[ip] = $2 }
    /^Adding server/ { note_joining($6) }
    /^Removing server/ { pending[ip] = 1 }
    /^Connections:/ { links[ip] = $0 " " }
    /^Log:/ { last[ip] = $NF - 1 }
    /^Entries not yet committed:/ { open[ip] = $NF }
    /^    [0-9a-f]+ \([0-9a-f]+ at / {
      server = host($4)
      count[ip]++
      lists[ip] = lists[ip] " " server
      raw[ip, count[ip]] = substr($4, 1, length($4) - 1)
      ids[ip, count[ip]] = $1
      if ($0 ~ /\(adding/) note_joining($4)
      if ($0 ~ /\(removing/) pending[ip] = 1
      for (i = 5; i <= NF; i++) {
        if ($i ~ /^match_index=/) match_index[ip, server] = substr($i, 13) + 0
        if ($i ~ /^next_index=/ && $5 == "(self)")
          first[ip] = substr($i, 12) + 0
      }
    }
    END {
      for (peer in votes) if (votes[peer] > votes[ours]) ours = peer
      for (peer in leads) leaders += cluster[peer] == ours
      for (peer in leads) {
        if (leaders < 2 || cluster[peer] != ours) continue
        if (is_repaired(peer)) { rival[name[peer]] = 1; leaders-- }
      }
      for (peer in leads)
        if (cluster[peer] == ours && (name[peer] in rival) == 0) leader = peer
      if (leaders == 0) bad(refused == "" ? "no leader" : refused)
      if (leaders > 1) bad("several servers claim leadership")
      if (pending[leader]) bad("a server is being added or removed")
      if (last[leader] - open[leader] < first[leader])
        bad("the leader has not committed an entry of its term")
      total = split(lists[leader], hosts, " ")
      for (i = 1; i <= total; i++)
        if (what == "repair" && times[hosts[i]]++)
          ignored = ignored hosts[i] " "
      for (i = 1; i <= total; i++) {
        peer = hosts[i]
        who = "the server at " peer
        if (seen[peer]++ && (what ~ /^(voter|repair)$/) * is_ignored(peer) == 0)
          bad("two servers are configured at " peer)
        if (is_ignored(peer)) continue
        rest++
        if (what == "half" && member[peer] == 0) { down++; continue }
        if (member[peer] == 0) bad(who " is down or is not a member")
        if (gone[peer] != "") bad(who " is terminating")
        if (cluster[peer] != ours) bad(who " has another cluster ID")
        if (peer != leader && follows[peer] != name[leader] &&
            (follows[peer] in rival) == 0)
          bad(who " does not follow the leader")
        if (count[peer] != total) bad(who " has an outdated member list")
        if (last[leader] - match_index[leader, peer] > 16)
          bad(who " lags behind the leader")
        for (k = 1; k <= total; k++) {
          if (is_ignored(hosts[k])) continue
          if (disconnected(peer, hosts[k])) bad(who " cannot reach " hosts[k])
        }
      }
      if (down * 2 >= rest && down) bad("too many servers are down")
      for (peer in cluster)
        if (cluster[peer] != "" && cluster[peer] != ours &&
            is_ignored(peer) == 0)
          bad("the server at " peer " has another cluster ID")
      if (what ~ /^(trouble|half|voter|repair)$/ && trouble != "") print trouble
      if (what == "leader" && leader != "") print node[leader]
      for (peer in count) if (is_ignored(peer) == 0)
        entries += count[peer]
      if (what == "at" && entries == 0) {
        print refused == "" ? "error: no server reported members" : refused
        exit 1
      }
      if (what == "members") for (i = 1; i <= total; i++) print hosts[i]
      if (what == "states" && leaders == 1) for (i = 1; i <= total; i++)
        print hosts[i], (is_live(hosts[i], ids[leader, i]) ? "live" : "down")
      if (what == "at") for (peer in count) {
        if (is_ignored(peer)) continue
        for (i = 1; i <= count[peer]; i++)
          if (is_ignored(host(raw[peer, i]))) print raw[peer, i]
      }
    }'
)

trouble_of() { ask "$1" | { shift; read_raft "${asked:-trouble}" "$@"; }; }

# trouble [IP...]: print the first health problem of nb or sb, ignoring the IPs.
trouble() (
  for db in nb sb; do
    why=$(trouble_of "$db" "$@")
    [ -z "$why" ] || { echo "$db: $why"; break; }
  done
  # Just before a pod is deleted, a transfer could make its server the leader.
  [ -n "$is_restarting" ] || keep_nb_listed || exit 0
  [ -z "$why" ] || exit 0
)

# in_order [IP...]: wait until nb and sb are healthy, ignoring the IPs.
in_order() { until_so 300 'healthy nb and sb' trouble "$@"; }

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

# member_states nb|sb [IP...]: print each member's address, followed by "live"
# or "down". Fail if there is no leader. See read_raft for the IPs.
member_states() (
  db=$1
  shift
  found=$(ask "$db" | read_raft states "$@")
  [ -n "$found" ] || query_failed "$db has no leader"
  echo "$found"
)

# still_member IP: print the databases in which IP may still be a member.
still_member() (
  for db in nb sb; do
    found=$(member_states "$db") || query_failed "$found"
    echo "$found" | awk -v ip="$1" -v db="$db" \
      '$1 == ip { print ip " is still a member of " db }'
  done
)

# loses_quorum IP: read the output of member_states, and succeed if stopping the
# member at IP would lose quorum.
loses_quorum() {
  awk -v ip="$1" '
    $1 == ip { is_member = 1; next }
    { live += $2 == "live" }
    END { exit is_member == 0 || live * 2 > NR }'
}

# pods_listing yes|no IPS [NODES]: print the Ready pods whose NODE_IPS lists all
# of the IPS and that are not on NODES, or all other Ready pods.
pods_listing() (
  pods | awk -F'|' -v kind="$1" -v ips="$2" -v nodes=" $3 " '
    $7 == "" && $5 == "True" {
      actual = index(nodes, " " $2 " ") ? "no" : "yes"
      count = split(ips, ip, " ")
      for (i = 1; i <= count; i++)
        if (index("," $8 ",", "," ip[i] ",") == 0) actual = "no"
      if (actual == kind) print $1
    }'
)

ready_ips() {
  pods | awk -F'|' '$7 == "" && $5 == "True" { printf "%s ", $3 }'
}

# northd_status PODS: print the status of the ovn-northd in each of the PODS.
northd_status() (
  for pod in $1; do
    k exec "$pod" -c ovn-central -- ovn-appctl -T 5 -t ovn-northd status
  done 2>/dev/null
)

# requeue_northd OTHERS CHOSEN: move the ovn-northd of each of the OTHERS to the
# end of the queue for the lock. Print a reason to retry unless that of a CHOSEN
# pod is active. The active instance goes last, because every instance that gets
# the lock recomputes sb. Each pod gets a single exec, so that an interrupted
# script cannot leave ovn-northd paused.
requeue_northd() (
  order='' control='ovn-appctl -T 5 -t ovn-northd'
  for pod in $1; do
    case $(northd_status "$pod") in
      *active*) order="$order $pod" ;;
      *) order="$pod $order" ;;
    esac
  done
  for pod in $order; do
    k exec "$pod" -c ovn-central -- sh -c "$control pause; $control resume" \
      >/dev/null || echo "failed to resume ovn-northd in $pod"
  done
  northd_status "$2" | grep -q active || echo 'no updated ovn-northd is active'
)

# hand_over_northd leaders|members [NODES]: give the lock to a connected
# ovn-northd that lists both leaders, or all members, and is not on NODES. Print
# a reason to retry, or give up if there is no such instance.
hand_over_northd() (
  ips=$(ready_ips) control='ovn-appctl -T 5 -t ovn-northd'
  [ -n "$(pods_listing no "$ips")" ] || exit 0
  if [ "$1" = leaders ]; then
    nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
    [ -n "$nb" ] && [ -n "$sb" ] || query_failed 'a database has no leader'
    ips="$(address_of "$nb") $(address_of "$sb")"
  fi
  connected='' searching=''
  for pod in $(pods_listing yes "$ips" "$2"); do
    case $(k exec "$pod" -c ovn-central -- sh -c "$control status; \
$control nb-connection-status; $control sb-connection-status" 2>/dev/null) in
      *'not connected'*) searching="$searching $pod" ;;
      *active*) exit 0 ;;
      *standby*) connected="$connected $pod" ;;
    esac
  done
  [ -n "$connected$searching" ] || give_up 'no ovn-northd lists the leaders'
  [ -n "$connected" ] || query_failed 'ovn-northd is reconnecting'
  requeue_northd "$searching $(pods_listing no "$ips" "$2")" "$connected"
)

send_transfer() {
  k exec "$(pod_on "$2")" -c ovn-central -- ovn-appctl \
    -t "/var/run/ovn/ovn$1_db.ctl" cluster/failure-test transfer-leadership \
    >/dev/null 2>&1
}

# can_transfer_stop_leader: succeed if Kube-OVN's leader checker may mistake
# the successor for a second leader, and restart the former leader's container.
# It does so in v1.14.21 to v1.15.21, and in v1.16.0 to v1.16.2. Also succeed if
# the release is unknown.
can_transfer_stop_leader() (
  image=$(central '{.spec.template.spec.containers[0].image}')
  echo "${image##*:v}" | awk -F'[.]' '{
    v = $2 * 1000 + $3
    exit $1 == "1" && (v < 14021 || (v >= 15022 && v < 16000) || v >= 16003)
  }'
)

# keeps_quorum_without NODE: succeed if the Ready pods on the other nodes are a
# majority of the members of nb and sb.
keeps_quorum_without() (
  ready=$(pods | awk -F'|' -v node="$1" \
    '$7 == "" && $5 == "True" && $2 != node { printf " %s ", $3 }')
  nb=$(member_states nb) && sb=$(member_states sb) || exit
  printf '%s\nsb\n%s\n' "$nb" "$sb" | awk -v ready="$ready" '
    $1 == "sb" { nb_total = total; total = 0; next }
    { total++ }
    $2 == "live" && index(ready, " " $1 " ") { if (++live[$1] == 2) count++ }
    END { exit 2 * count <= nb_total || 2 * count <= total }'
)

# stale_label NODE: print a reason to wait while the pod on NODE has the leader
# label of a database that it does not lead. Its checker may still be in a poll.
stale_label() (
  for db in nb sb; do
    k get pod -l "app=ovn-central,ovn-$db-leader=true" -o wide 2>/dev/null |
      grep -F " $1 " | grep -q ' Running ' || continue
    [ "$(ask "$db" | read_raft leader)" = "$1" ] ||
      echo "$1 is still labeled as the $db leader"
  done
)

# can_restart_under NODE IPS: succeed if the container on NODE could restart
# while any of the IPS leads nb.
can_restart_under() {
  ! is_leader_required || pods_listing yes "$2" | grep -qFx "$(pod_on "$1")"
}

# select_databases NODE: print the databases that NODE should transfer together.
# These are normally both, because the other one would need an election if the
# container exited. But nb moves first and alone if some successor would keep
# the container from restarting. The checker sees only listed successors.
select_databases() (
  leader=$(ask nb | read_raft leader)
  if [ "$leader" != "$1" ]; then
    ! can_restart_under "$1" "$(address_of "$leader")" || echo sb
  elif can_restart_under "$1" "$(ready_ips)"; then
    echo nb
    [ "$(ask sb | read_raft leader)" != "$1" ] || echo sb
  else
    echo nb
  fi
)

# transfer_leadership DB NODE [required]: move the leadership of DB off NODE.
# If that can stop NODE's container, fail unless quorum would survive or the
# transfer is required, and return only after the leader checker's next poll.
# The node's other database may move too, or first.
transfer_leadership() (
  if ! can_transfer_stop_leader; then
    [ "$1$3" != nb ] || try_for 12 hand_over_northd members
    send_transfer "$1" "$2"
    sleep 1
    try_for 12 hand_over_northd leaders
    exit 0
  fi
  databases=$1
  if [ -z "$3" ]; then
    databases=$(select_databases "$2")
    [ "$databases" != nb ] || try_for 12 hand_over_northd members
    [ -n "$databases" ] && keeps_quorum_without "$2" || exit
  fi
  for db in $databases; do send_transfer "$db" "$2"; done
  for seconds in 1 2 3; do
    sleep "$seconds"
    hand_over_northd leaders >/dev/null
  done
  try_for 12 stale_label "$2"
)

# unlisted_nodes ROWS IPS [SB_IP]: print the nodes that must not lead nb, or
# nothing if no other node could. ROWS is the output of `pods`, and IPS is the
# Deployment's NODE_IPS. The leader must be in the NODE_IPS of the next pod, and
# of every running pod that lists SB_IP. Starting pods take precedence. Running
# pods do not count while a server is stopping, because it could become the
# leader.
unlisted_nodes() {
  echo "$1" | awk -F'|' -v new="$2" -v sb="$3" '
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
    $7 == "" && $5 == "True" { ready[$2] = $3 }
    $7 == "" && $5 == "True" && (sb == "" || has($8, sb)) { running[$2] = $8 }
    $7 != "" && $5 == "True" { stopping[$2] = 1 }
    $7 == "" && $5 != "True" && has($8, $3) && has(new, $3) { lists[++n] = $8 }
    END {
      if (n == 0) lists[++n] = new
      all = n
      for (node in running) lists[++all] = running[node]
      for (node in stopping) if ((node in ready) == 0) all = n
      if (report(all) == 0) report(n)
    }'
}

# can_postpone_transfer ROWS IPS LEADER_IP: succeed if IPS, all starting pods
# and the active ovn-northd list the leader of nb, and a transfer could do harm.
# OVSDB could choose a server that is down. If no pod lists every member, it
# could also choose one that no connected ovn-northd lists.
can_postpone_transfer() (
  case ,$2, in *",$3,"*) ;; *) exit 1 ;; esac
  [ -z "$(blocked_pods "$1" "$3")" ] || exit
  echo "$1" | awk -F'|' '$7 == "" && $5 != "True"' | grep -q . ||
    [ -z "$(pods_listing yes "$(ready_ips)")" ] || exit
  why=$(hand_over_northd leaders) && [ -z "$why" ]
)

# blocked_pods ROWS LEADER_IP: print the starting pods that do not list it.
blocked_pods() {
  echo "$1" | awk -F'|' -v ip="$2" '
    function has(address) { return index("," $8 ",", "," address ",") }
    $7 == "" && $5 != "True" && has($3) && has(ip) == 0 { print $1 }'
}

# is_leader_required: succeed if a pod only starts if it lists the leader of nb.
is_leader_required() (
  variable='{.spec.template.spec.containers[*]'
  variable="$variable.env[?(@.name==\"OVN_VERSION_COMPATIBILITY\")]"
  [ -n "$(central "$variable.value}$variable.valueFrom}")" ]
)

# keep_nb_listed: keep the leader of nb where the pods find it. Otherwise
# ovn-northd may stall sb, and a pod cannot start if OVN_VERSION_COMPATIBILITY
# is set. If the leader is missing, transfer leadership, print why and fail.
keep_nb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(unlisted_nodes "$rows" "$new")
  [ -n "$unlisted" ] || exit 0
  leader=$(ask nb | read_raft leader)
  [ -n "$leader" ] || exit 0
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  # Only an ovn-northd that lists the leader of sb can become the active one.
  sb_ip=$(address_of "$(ask sb | read_raft leader)")
  unlisted=$(unlisted_nodes "$rows" "$new" "${sb_ip:-none}")
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  at=$(address_of "$leader") required=''
  can_postpone_transfer "$rows" "$new" "$at" && exit 0
  # The cluster tolerates a failure again only after a blocked pod has started.
  [ -n "$(blocked_pods "$rows" "$at")" ] && is_leader_required &&
    required=required
  if ! transfer_leadership nb "$leader" "$required"; then
    hand_over_northd leaders >/dev/null  # The leader stays, so move the lock.
    exit 0
  fi
  query_failed "nb leader $leader is not in NODE_IPS of every pod"
)

# not_back NODE: print a reason to wait until the pod on NODE is Ready and nb
# has no member on NODE that is down.
not_back() (
  pods | awk -F'|' -v node="$1" \
    '$2 == node && $7 == "" && $5 != "True" { print $1 " is not Ready" }'
  member_states nb | grep -Fx "$(address_of "$1") down" || true
)

# leader_among NODES: if one of the NODES leads a database, make one transfer
# and print why. sb moves first, because its new leader grants ovn-northd's lock
# again. Give up if the transfer could cost quorum.
leader_among() (
  for db in sb nb; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || query_failed "$db has no leader"
    case " $1 " in *" $leader "*) break ;; esac
    [ "$db" = sb ] && continue
    # The next pod may need the leader of nb in its NODE_IPS to start.
    is_leader_required || exit 0
    at=$(address_of "$leader")
    case ,$(ips), in *",$at,"*) exit 0 ;; esac
  done
  if can_transfer_stop_leader && [ -z "$(select_databases "$leader")" ]; then
    db=nb leader=$(ask nb | read_raft leader)  # sb has to wait for nb.
  fi
  was_down=$(not_back "$leader")
  transfer_leadership "$db" "$leader" || give_up 'a transfer could cost quorum'
  [ -n "$was_down" ] || try_for 120 not_back "$leader"
  echo "$leader was the $db leader"
)

# move_leaders NODE [TIED]: move both leaders and ovn-northd's lock off NODE,
# while its server still runs. The TIED nodes are avoided too, if a few
# transfers achieve that. A failure only costs the clients one election.
move_leaders() (
  [ -z "$2" ] || try_for 12 leader_among "$1 $2"
  if ! until_so 48 'a leadership transfer' leader_among "$1" 2>/dev/null; then
    say '  Failed to find a suitable leader, so writes may pause briefly.'
    for db in sb nb; do  # Any other leader at least avoids an election.
      [ "$(ask "$db" | read_raft leader)" != "$1" ] ||
        transfer_leadership "$db" "$1"
    done
  fi
  until_so 45 ovn-northd hand_over_northd leaders "$1 $2" 2>/dev/null ||
    try_for 45 hand_over_northd leaders "$1"
)

# keep_sb_listed: keep the leader of sb where every ovn-northd finds it. An
# ovn-northd that does not list the leader backs off, and can stall sb for up to
# 24 seconds when it is needed. The leader must be in the Deployment's NODE_IPS.
# It must also be in that of every running pod, unless its own pod lists them
# all. Otherwise, transfer leadership and print why.
keep_sb_listed() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  unlisted=$(echo "$rows" | awk -F'|' -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    $7 == "" && $5 == "True" { address[$2] = $3; list[$2] = $8 }
    END {
      for (node in address) {
        is_missing = lacks_other = 0
        for (other in address) {
          if (has(list[other], address[node]) == 0) is_missing = 1
          if (has(list[node], address[other]) == 0) lacks_other = 1
        }
        if (has(new, address[node]) == 0 || is_missing * lacks_other)
          out = out " " node " "
        else if (is_missing == 0) candidates++
      }
      if (candidates) print out
    }')
  [ -n "$unlisted" ] || exit 0
  replies=$(ask sb)
  leader=$(echo "$replies" | read_raft leader)
  [ -n "$leader" ] || exit 0
  case $unlisted in *" $leader "*) ;; *) exit 0 ;; esac
  why="sb leader $leader is not in NODE_IPS of every pod"
  # OVSDB could choose a terminating server, or drop a membership change.
  echo "$replies" | awk '
    $1 == "@" { is_terminating = NF > 3 }
    /^(Adding|Removing) server/ || (is_terminating && /^Role:/) { exit 1 }' ||
    query_failed "$why"
  ! transfer_leadership sb "$leader" || echo "$why"
)

unlisted_leaders() {
  keep_nb_listed
  keep_sb_listed
}

# list_leaders: move both leaders to members that every pod lists. The number of
# attempts is limited, because older OVS always chooses the same successor.
list_leaders() { try_for 15 unlisted_leaders; }

# unreachable_leaders: transfer each leadership that a write client cannot
# reach, because its OVN_DB_IPS lacks the leader. Print the transfers.
unreachable_leaders() (
  ip='containers[*].env[?(@.name=="OVN_DB_IPS")].value}{" "}{end}'
  lists=$(
    k get deployment -o "jsonpath={range .items[*]}{.spec.template.spec.$ip"
    k get pod -l app=kube-ovn-controller \
      -o "jsonpath={range .items[*]}{.spec.$ip"
  )
  for db in nb sb; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || continue
    at=$(address_of "$leader")
    for list in $lists; do
      case ,$list, in *",$at,"*) continue ;; esac
      transfer_leadership "$db" "$leader" required
      echo "a client does not list the $db leader $leader"
      break
    done
  done
)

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
  # ovs-ovn-dpdk never reads its list.
  other=$(echo "$rows" |
    awk -v ips="$1" -v skip=" ovs-ovn-dpdk $deferred_daemonsets " \
    '$2 && $2 != ips && index(skip, " " $1 " ") == 0')
  [ -z "$other" ] || fail "unexpected OVN_DB_IPS: $other"
  shift
  [ "$(central '{.spec.replicas}')" -eq $# ] ||
    fail "the replica count of ovn-central is not $#"
  labelled "$@" && in_order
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
# current directory. The server provides the rows only if there are few of them,
# because it is blocked while it replies. Otherwise the pod converts the file by
# Raft's rules. It then loads the copy with an invalid last record, which
# ovsdb-tool reports only if it has accepted all others. If memory is short, the
# member's file is saved instead.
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
      seconds=120; [ "$size" -gt 2048 ] || seconds=5;
      ovsdb-client --timeout=$seconds backup "$socket" "$2" >"$3" && load "$3";
    );
    convert() {
      log=$2.log;
      cat "$1" >"$log" || return;
      end=$(($(wc -l <"$log") / 2 * 2));
      key="\"index\":[0-9]+";
      keys="^[{][^[]*$key|${key}[^]]*\$|\"(prev|commit)_index\":[0-9]+";
      LC_ALL=C grep -naoE "$keys" "$log" >"$2.index" ||
        { echo "cannot read the Raft log in $1" >&2; return 1; };
      edits=$(awk -F : -v end="$end" -v need="${3:-0}" "\$1 > end { exit }
        { i = \$0; sub(/.*index.:/, \"\", i); i += 0 }
        /prev_index/ { last = i; next }
        /commit_index/ { if (i <= last) next; i++ }
        i > last + 1 { need = i; exit }
        i <= last { printf \"%d,%dd;\", at[i] - 1, \$1 - 2 }
        { at[i] = \$1; last = i }
        END { if (last < need) { print last + 1; exit 1 } }" "$2.index") ||
        { echo "gap in the Raft log: $1 lacks entry ${edits##*;}" >&2;
          return 1; };
      sed -i "$edits$((end + 1)),\$d" "$log" || return;
      at=$(LC_ALL=C grep -naE "\"data\":[[][{].*[}],[{]" "$log" |
        cut -d : -f 1 | tail -n 1);
      if [ -n "$at" ]; then
        sed -n "${at}p" "$log" | head -c 1000000 |
          sed "s/^[^[]*.//; s/},{.*/}/" >"$2.schema" &&
          ovsdb-tool create-cluster "$2.rest" "$2.schema" tcp:127.0.0.1:1 &&
          tail -n "+$((at - 1))" "$log" >>"$2.rest" &&
          mv "$2.rest" "$log" || return;
      fi;
      ovsdb-tool cluster-to-standalone "$2" "$2.log" && rm "$log" && load "$2";
    };
    query_server() {
      socket=unix:/var/run/ovn/ovn$1_db.sock columns="connected index";
      ovsdb-client --timeout=120 -f csv dump $socket _Server Database $columns |
        grep -E "^(true|false),[0-9]+$";
    } 2>/dev/null;
    save_file() {
      index=$(query_server "$1" | cut -d , -f 2);
      convert "/etc/ovn/ovn$1_db.db" "$2" "$index" || return;
      echo "OVSDB JSON 35 d9c53f361a31cfd8e175149d3eda814f92361a7b" >>"$2" &&
        echo "{\"_comment\":\"verified by ovnswap\"}" >>"$2";
    };
    cd /etc/ovn || exit;
    file=ovn$1_db.db d=ovnswap-copy;
    size=$(du -k "$file" | cut -f 1);
    if [ "$(df -B 3K --output=avail . | tail -n 1)" -lt "$size" ]; then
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
    if [ "$size" -le 2048 ] && dump "$1" "$2" $d/db; then cat $d/db;
    elif (
      ulimit -c 0;
      [ -z "$free" ] || ulimit -v "$((free * 3 / 4 + 1))" 2>/dev/null;
      save_file "$1" $d/new;
    ); then cat $d/new;
    elif query_server "$1" | grep -q ^false && dump "$1" "$2" $d/db; then
      cat $d/db;
    else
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

# restore_min_ready: restore minReadySeconds if it is 30, or another value that
# a run has recorded as temporary.
restore_min_ready() (
  now=$(central '{.spec.minReadySeconds}') &&
    saved=$(saved_min_ready previous) && ours=$(saved_min_ready temporary) ||
    fail 'failed to read ovn-central'
  printf '%s\n' "$saved" | grep -Eqx '[0-9]+' || saved=0
  [ "$now" != "$saved" ] || exit 0
  case $now in 30 | "${ours:-30}") patch_min_ready "$saved" null ;; esac
)

saved_min_ready() {
  central "{.metadata.annotations['ovnswap/$1-min-ready-seconds']}"
}

patch_min_ready() (
  meta="{\"annotations\":{\"ovnswap/previous-min-ready-seconds\":$2,"
  meta="$meta\"ovnswap/temporary-min-ready-seconds\":null}}"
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

# scale_in_blocker REPLICAS: print a reason to wait if scaling down would delete
# a Ready pod, or could delete the NotReady pod of a remaining member.
# Kubernetes shrinks the largest ReplicaSet, and deletes unscheduled pods first.
scale_in_blocker() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v n="$1" -v old=" $old_ips " '
    $7 == "" && $5 == "True" && index(old, " " $3 " ") { is_old_ready = 1 }
    $7 == "" { all++; size[$8]++; idle[$8] += $5 != "True" }
    $7 == "" { ready += $5 == "True"; unscheduled += $2 == "" }
    END {
      for (set in size) if (size[set] > most) most = size[set]
      for (set in size) if (size[set] == most && idle[set] < all - n)
        { print "scaling down would delete a Ready pod"; exit }
      if (ready - is_old_ready < n && unscheduled == 0)
        print "too few pods are Ready"
    }'
)

# scale_in REPLICAS: scale down as soon as that deletes no Ready pod.
scale_in() (
  now=$(central '{.spec.replicas}') && [ -n "$now" ] ||
    fail 'failed to read the replica count of ovn-central'
  [ "$now" -gt "$1" ] || exit 0
  until_so 180 'a pod that is safe to delete' scale_in_blocker "$1" &&
    k scale deployment ovn-central --replicas="$1" &&
    until_so 300 'the surplus pod to be deleted' surplus_pods "$1"
)

# surplus_pods REPLICAS: print a reason to wait while there are more pods.
surplus_pods() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v n="$1" '
    $7 == "" { all++ }
    END { if (all > n) print "ovn-central still has " all " pods" }'
)

# protect_cluster: prepare the cluster for a stop of the script. Pause the
# rollout again if another client resumed it during the steps in $paused_steps.
# Then move the leaders to members that the write clients list.
protect_cluster() (
  [ -n "$changes" ] && [ -n "$verified_uid" ] || exit 0
  export KUBECONFIG="$ovnswap_kubeconfig"
  [ "$(query_uid 2>/dev/null)" = "$verified_uid" ] || exit 0
  case $paused_steps in *" $next "*) [ -z "$(old_pods)" ] || hold ;; esac
  try_for 20 unreachable_leaders
)

# damaged_file POD nb|sb: fail if ovsdb-tool rejects the file. Kube-OVN would
# replace it with an empty one at the next start, which can lose acknowledged
# writes. A record that is being written appears truncated, so the file must be
# rejected three times. The memory limit protects the servers from the OOM
# killer. If the tool cannot finish, print a warning, as ovnswap apply does.
damaged_file() (
  check='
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
    if [ -n "$free" ]; then
      ulimit -c 0; ulimit -v "$((free > 4 ? free * 3 / 4 : 1))";
    fi 2>/dev/null;
    ovsdb-tool check-cluster "$1" 2>&1 >/dev/null; echo "result: $?"
  '
  damage=': record [0-9]+ |syntax error|End of file|parse error|file format'
  damage="$damage|identify file type|error reading record|Parsing raft"
  damage="$damage|entries only up to|No such file|Input/output error"
  for _ in 1 2 3; do
    output=$(k exec "$1" -c ovn-central -- \
      sh -c "$check" sh "/etc/ovn/ovn$2_db.db" 2>&1)
    output=$(printf '%s' "$output" | tr '\n' ' ')
    error=$(printf '%s\n' "${output% result: *}" | cut -c -300)
    case $output in
      *'result: 0' | *'all logs are empty result: 1') exit 0 ;;
      *'result: 1') echo "$error" | grep -Eq "$damage" && continue ;;
      *'result: '[0-9]*) ;;
      *) query_failed "failed to check the $2 file in pod $1: $error" ;;
    esac
    say "  warning: the $2 file in pod $1 is not verified: $error"
    exit 0
  done
  schema=OVN_Northbound
  [ "$2" = nb ] || schema=OVN_Southbound
  fix="kubectl exec -n $ns $1 -c ovn-central -- ovn-appctl"
  fix="$fix -t /var/run/ovn/ovn$2_db.ctl ovsdb-server/compact $schema"
  give_up "the $2 file in pod $1 is damaged ($error) -> do not restart the" \
    "pod, and make the server rewrite its file: $(restrict_to_cluster "$fix")"
)

# damaged_files POD...: check both files of each pod.
damaged_files() (
  for pod in "$@"; do
    damaged_file "$pod" nb && damaged_file "$pod" sb || exit
  done
)

# damaged_members [IP...]: check the files of all Ready pods that are not at the
# IPs.
damaged_members() (
  rows=$(pods) || query_failed "$rows"
  # shellcheck disable=SC2046 # Split the output into pod names.
  damaged_files $(echo "$rows" | awk -F'|' -v ignored=" $* " \
    '$5 == "True" && $7 == "" && index(ignored, " " $3 " ") == 0 { print $1 }')
)

# label_problem: fail if a remaining member's node lacks the label, because its
# next pod could not be scheduled. Also fail if an unrelated node has the label,
# because a member's pod could be scheduled there.
label_problem() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  row='{.metadata.name} {.status.addresses[*].address}{";"}'
  nodes=$(kubectl get node -l "$label" \
    -o "jsonpath={range .items[*]}$row{end}" </dev/null) ||
    query_failed 'error: failed to list the nodes'
  program='
    function is_old(ip) { return index(" " old " ", " " ip " ") }
    function is_listed(ip) { return index("," new ",", "," ip ",") }
    $7 == "" && $5 == "True" { occupied[$2] = 1 }
    $7 == "" && $2 && is_listed($3) && is_old($3) == 0 { remains[$2] = 1 }
    END {
      for (i = split(nodes, items, ";") - 1; i > 0; i--) {
        count = split(items[i], words, " ")
        node = words[1]; has_label[node] = 1; known = node in occupied
        for (k = 2; k <= count; k++)
          known += is_listed(words[k]) + is_old(words[k])
        if (known == 0) extra = node
      }
      for (node in remains) if ((node in has_label) == 0) missing = node
      print missing "|" extra
    }'
  found=$(echo "$rows" |
    awk -F'|' -v new="$new" -v old="$old_ips" -v nodes="$nodes" "$program")
  missing=${found%|*} extra=${found#*|}
  [ -z "$missing" ] || give_up "member $missing no longer has the label" \
    "$label (its next pod could not be scheduled) -> restore the label:" \
    "$(restrict_to_cluster "kubectl label --overwrite node $missing $label")"
  # The platform manages such a label, so other nodes may have it.
  case $label in
    ovn.kubernetes.io/*) ;;
    *kubernetes.io/* | *k8s.io/*) exit 0 ;;
  esac
  [ -z "$extra" ] || give_up "$extra has the label $label, but is not a" \
    "member (a member's pod could be scheduled there) -> remove the label:" \
    "$(restrict_to_cluster "kubectl label node $extra ${label%%=*}-")"
)

# restart_problem ROWS: fail if deleting one of the pods in ROWS would lose
# quorum, or if its server could not start again. ROWS is output of `pods`.
restart_problem() (
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  states=$(member_states nb) || query_failed "$states"
  remaining=''
  for row in $(echo "$1" | awk -F'|' '$3 { print $1 "|" $3 }'); do
    pod=${row%|*} ip=${row#*|}
    echo "$states" | cut -d ' ' -f 1 | grep -Fqx "$ip" || continue
    if [ -z "$accept_stall" ] && echo "$states" | loses_quorum "$ip"; then
      give_up "restarting pod $pod would lose quorum (too few other members" \
        'are live) -> run ovnswap status, then create a new plan'
    fi
    case " $old_ips " in *" $ip "*) continue ;; esac
    case ,$new, in *",$ip,"*) remaining="$remaining $pod"; continue ;; esac
    give_up "NODE_IPS of ovn-central is $new, which lacks the member $ip (its" \
      'next pod could not start) -> stop the tool that sets NODE_IPS, and' \
      'restore the value from the plan'
  done
  # shellcheck disable=SC2086 # Split the list into pod names.
  damaged_files $remaining
)

# restart_blocker COMMAND...: print a reason to wait before a pod is deleted.
# COMMAND prints the rows of the pods that may be deleted, or fails with its own
# reason. The servers at $ignored_ip may be down. The health check is
# repeated, because checking a large file can take a minute.
restart_blocker() (
  is_restarting=yes
  require_health
  candidates=$("$@") || query_failed "$candidates"
  label_problem && restart_problem "$candidates" && require_health
)

require_health() {
  why=$(trouble ${ignored_ip:+"$ignored_ip"})
  [ -z "$why" ] || query_failed "$why"
}

# await_restart COMMAND...: wait until restart_blocker finds no problem.
await_restart() { until_so 300 'a safe restart' restart_blocker "$@"; }

# has_deletion_cost: succeed on Kubernetes 1.22 or later, where the deletion
# cost decides which pod a rollout deletes. Exit if the version is unknown.
has_deletion_cost() {
  server=$(kubectl version </dev/null | grep Server) ||
    fail 'failed to read the Kubernetes version'
  echo "$server" | grep -Eqv 'v1\.(1[0-9]|2[01])\.'
}

# next_pods [NODE]: print the outdated pods. All of them are checked, because
# any pod that becomes NotReady is deleted first. Fail while a new pod is not
# Ready, or while the pod on NODE could be deleted before the others.
next_pods() (
  rows=$(pods) || query_failed "$rows"
  old=$(old_pods) || query_failed "$old"
  starting=$(echo "$rows" | awk -F'|' -v new="$(ips)" \
    '$2 && $7 == "" && $5 != "True" && $8 "" == new "" { print $1; exit }')
  [ -z "$starting" ] || query_failed "pod $starting is not Ready"
  order=$(echo "$old" | awk -F'|' -v last="$1" '
    $2 == last && last != "" { ready = $5; since = $6; is_found = 1; next }
    { others++ }
    $5 == "True" && (oldest == "" || $6 < oldest) { oldest = $6 }
    END {
      if (is_found == 0 || others == 0) exit
      if (ready != "True") print "first"
      else if (oldest != "" && since >= oldest) print "newer"
    }')
  if [ "$order" = first ] || { [ -n "$order" ] && ! has_deletion_cost; }; then
    query_failed "the pod on $1 could be deleted before the others"
  fi
  echo "$old"
)

# row_of POD: print the row of POD.
row_of() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v pod="$1" '$1 == pod'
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

# tied_nodes NODE ROWS: print the nodes of the pods in ROWS that the rollout may
# delete instead of the pod on NODE, because they became Ready at the same time.
tied_nodes() (
  has_deletion_cost && exit 0
  since=$(echo "$2" | awk -F'|' -v node="$1" '$2 == node { print $6 }')
  echo "$2" | awk -F'|' -v node="$1" -v since="$since" \
    '$2 != node && $6 == since { printf "%s ", $2 }'
)

# prepare_victim [NODE]: select the outdated pod to delete next, and transfer
# its leadership. The pod on NODE is selected last.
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
  [ -n "$victim" ] || exit 0
  move_leaders "$victim" "$(tied_nodes "$victim" "$old")"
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
    settle && in_order && prepare_victim "$2" || exit
    await_restart next_pods "$2" && advance_rollout "$1" || exit
  fi
  hold && await_new_pod && in_order
)

# roll_last COUNT IP: delete the pod on the old node. No pod replaces it there.
roll_last() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order || exit
    node=$(pods | awk -F'|' -v ip="$2" '$3 == ip { print $2; exit }')
    list_leaders
    [ -z "$node" ] || move_leaders "$node"
    await_restart next_pods && advance_rollout "$1" || exit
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
  has_deletion_cost && exit 0
  rows=$(pods) || fail "$rows"
  since=$(echo "$rows" | awk -F'|' -v pod="$kept_pod" '$1 == pod { print $6 }')
  echo "$rows" | sort -t '|' -k 6,6 |
    awk -F'|' -v pod="$kept_pod" -v since="$since" \
    '$7 == "" && $1 != pod && $6 <= since { print $1, $2 }' |
    while read -r pod node; do
      move_leaders "$node"
      await_restart row_of "$pod" && k delete pod "$pod" &&
        until_so 600 'the new pod' unready && in_order || exit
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
    if [ "$1" = nb ]; then
      # After this kick, no ovn-northd could reach an sb leader on the old node.
      # Check again, because a member may have failed during the transfer.
      list_leaders
      until_so 90 "$1" trouble_of "$1" "$2" || exit
    fi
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
  until_so 60 "$1" listed "$1" "$2" &&
    until_so 60 "$1" trouble_of "$1" "$2" || exit
  # The kick may have moved the leadership of nb to a node that some pods lack.
  [ "$1" = sb ] || try_for 6 keep_nb_listed
)

# quoted_directory: print the database directory as one shell word, for a
# command that the operator pastes on a node.
quoted_directory() (
  [ -n "$directory" ] || fail 'the database directory is unknown'
  [ "$(printf '%s\n' "$directory" | wc -l)" -eq 1 ] ||
    fail 'the database directory contains a line break'
  printf '%s\n' "$directory" |
    sed "\\|[^A-Za-z0-9_./-]|{ s/'/'\\\\''/g; s/.*/'&'/; }"
)

# can_start_on NODE IP: print a pod on NODE that would re-create the files.
can_start_on() (
  live=$(live_nodes) || query_failed "$live"
  case $live in *" $1 "*) ;; *) exit 0 ;; esac
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v node="$1" -v ip="$2" \
    '$2 == node && index("," $8 ",", "," ip ",") { print $1 " is still there" }'
)

# clear_files NODE IP: ask the operator to rename the database files on NODE.
clear_files() (
  quoted=$(quoted_directory) || exit
  until_so 90 "$2 to leave both databases" still_member "$2" &&
    until_so 90 "the pod on $1 to stop" can_start_on "$1" "$2" || exit
  person "On $1, run:  if [ \"\$(ip addr show to $2)\" ]; \
then cd $quoted && \
for f in ovnnb_db.db ovnnb_db.hdr ovnsb_db.db ovnsb_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done; \
else echo wrong node; fi"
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

# await_surge DAEMONSET: wait until Kubernetes has replaced the pods on Ready
# nodes. That can take hours, so the timeout restarts with each replaced pod.
# Listing the pods is expensive, so poll less often while many are outdated.
await_surge() (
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
      await_surge "$1" && until_so 300 "$1" stale "daemonset/$1"
      exit ;;
    RollingUpdate*) [ -n "$down" ] || k rollout status "daemonset/$1" || exit ;;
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
  verify_cluster && { [ -z "$changes" ] || check_lock; } &&
    { note running; pinned "$@"; } &&
    next=$((next + 1)) && return 0
  stopped $?
  case $- in *i*) return 1 ;; esac
  exit 1
}

# stopped CODE: report where the script stopped and how to resume. Exit code 3
# means that a new plan is required.
stopped() {
  [ -z "$on_stop" ] || "$on_stop"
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

# check_lock: fail if ovnswap apply or a node's stop holds the Lease ovnswap.
check_lock() { pinned until_so 30 'the lock' lock_holder; }

lock_holder() (
  notes=".metadata.annotations['ovnswap"
  path="{$notes/expires']} {$notes/run-id']}"
  found=$(k get lease ovnswap --ignore-not-found -o "jsonpath=$path" 2>&1) ||
    query_failed "$found"
  expires=$(printf '%s\n' "$found" | grep -Eo '^[0-9]+ ') || exit 0
  [ "${expires% }" -gt "$(date +%s)" ] || exit 0
  id=$(printf '%s\n' "$found" | grep -Eo '[A-Za-z0-9.+-]+$')
  give_up "LOCK-FREE: the cluster is locked by $id -> wait, or if that run" \
    "or reboot has ended: ovnswap lock release --run-id $id"
)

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
  # Check the lock first, so that a refusal is not recorded as a stopped run.
  if { [ -n "$changes" ] || check_lock; } &&
    { [ "$1" -lt "$next" ] || person "$2"; }; then
    changes=yes
    return 0
  fi
  case $- in *i*) return 1 ;; esac
  exit 1
}

ns=kube-system
plan_uid='' is_recovery=''
raft_ids='' verified_uid='' resume_uid=''
raft_ids="$raft_ids "26b37dad-1b2d-54d9-84b5-22cd726bb4e6
raft_ids="$raft_ids "da6c334b-3c4c-52a6-9ee8-c1e0da62099f
record='"verb":"remove","node":"kube-ovn-control-plane2","procedure"'
record=$record':"guarded","at_once":1,"command":"sh plan.sh","digest":"388e'
record=$record'b34bda268f1d","node_address":"172.18.0.4"'
record="$record,\"began\":\"$(date -u +%Y-%m-%dT%H:%M:%SZ)\""
steps=25 unsafe=' 13 14 ' run=$(date +%Y%m%d-%H%M%S)-$$
on_stop=protect_cluster
paused_steps=' 6 7 8 9 10 11 12 13 14 15 16 '
case $- in *i*) script=plan.sh ;; *) script=$0 ;; esac
if ! [ "${1:-1}" -ge 1 ] 2>/dev/null || [ "${1:-1}" -gt "$steps" ]; then
  say "invalid step $1 -> pass a number from 1 to $steps, or no argument"
  case $- in *i*) set -- ;; *) exit 2 ;; esac
fi
next=${1:-1}
case $- in *i*) ;; *) trap 'stopped; exit 130' HUP INT TERM ;; esac
pin_cluster "$2"
old_ips=172.18.0.4
accept_stall='' ignored_ip='' victim_node='' is_restarting=''
label=kube-ovn/role=master
directory=/etc/origin/ovn

# CHECK: verify every server and back up nb and sb
# 1. check nb and sb on every member: takes 0:00, tolerates 1/1
step 1 'check nb and sb on every member' look kube-ovn-control-plane \
    kube-ovn-control-plane2 kube-ovn-control-plane3 --
# 2. back up nb: takes 0:00, tolerates 1/1
step 2 'back up nb' back_up nb
# 3. back up sb: takes 0:00, tolerates 1/1
step 3 'back up sb' back_up sb

phase 4 'PREPARE: update labels, replicas and addresses'
# 4. set minReadySeconds to 30: takes 0:00, tolerates 1/1
#    undo: kubectl patch deployment -n kube-system ovn-central -p
#      '{"spec":{"minReadySeconds":0}}'
step 4 'set minReadySeconds to 30' override_min_ready
# 5. pause ovn-central: takes 0:00, tolerates 1/1
#    undo: kubectl rollout resume deployment/ovn-central -n kube-system
step 5 'pause ovn-central' hold
# 6. mark the pod on kube-ovn-control-plane2 to be deleted last: takes 0:38,
#    tolerates 0/0 > 1/1
step 6 'mark the pod on kube-ovn-control-plane2 to be deleted last' \
    keep_for_last kube-ovn-control-plane2
# 7. set NODE_IPS of ovn-central: takes 0:00, tolerates 1/1
#    undo: kubectl set env deployment/ovn-central -n kube-system
#      NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5"
step 7 'set NODE_IPS of ovn-central' kubectl set env deployment/ovn-central -n \
    kube-system NODE_IPS="172.18.0.3,172.18.0.5"

phase 8 'ROLL: restart the pods one at a time'
# 8. roll pod 1 of 3: takes 0:18, tolerates 0/0 > 1/1
#    undo: kubectl set env deployment/ovn-central -n kube-system
#      NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5" && kubectl rollout resume
#      deployment/ovn-central -n kube-system
step 8 'roll pod 1 of 3' roll_next 2 kube-ovn-control-plane2
# 9. roll pod 2 of 3: takes 0:49, tolerates 0/0 > 1/1
#    undo: kubectl set env deployment/ovn-central -n kube-system
#      NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5" && kubectl rollout resume
#      deployment/ovn-central -n kube-system
step 9 'roll pod 2 of 3' roll_next 1 kube-ovn-control-plane2
# 10. unlabel kube-ovn-control-plane2: takes 0:00, tolerates 1/1
#    undo: kubectl label node kube-ovn-control-plane2 kube-ovn/role=master
step 10 'unlabel kube-ovn-control-plane2' take_label kube-ovn-control-plane2 \
    kube-ovn-control-plane kube-ovn-control-plane3
# 11. roll pod 3 of 3: takes 0:31, tolerates 0/0
#    undo: kubectl set env deployment/ovn-central -n kube-system
#      NODE_IPS="172.18.0.3,172.18.0.4,172.18.0.5" && kubectl rollout resume
#      deployment/ovn-central -n kube-system
step 11 'roll pod 3 of 3' roll_last 0 172.18.0.4

phase 12 'KICK: remove the old member from nb and sb'
# 12. confirm NODE_IPS of ovn-central: takes 0:00, tolerates 0/0
step 12 'confirm NODE_IPS of ovn-central' confirm 172.18.0.3,172.18.0.5
# 13. remove 172.18.0.4 from nb: takes 0:02, tolerates 0/0; DO NOT STOP AFTER
#    THIS STEP
step 13 'remove 172.18.0.4 from nb' kick nb 172.18.0.4
# 14. remove 172.18.0.4 from sb: takes 0:02, tolerates 0/0
step 14 'remove 172.18.0.4 from sb' kick sb 172.18.0.4

phase 15 'CLEAN UP: update the clients and verify the result'
# 15. scale ovn-central to 2: takes 0:02, tolerates 0/0
#    undo: kubectl scale deployment -n kube-system ovn-central --replicas=3
step 15 'scale ovn-central to 2' scale_in 2
# 16. resume ovn-central: takes 0:00, tolerates 0/0
step 16 'resume ovn-central' resume
# 17. restore minReadySeconds: takes 0:00, tolerates 0/0
#    undo: kubectl patch deployment -n kube-system ovn-central -p
#      '{"spec":{"minReadySeconds":0}}'
step 17 'restore minReadySeconds' restore_min_ready
# 18. wait for the rollout of ovn-central: takes 0:02, tolerates 0/0
step 18 'wait for the rollout of ovn-central' kubectl rollout status \
    deployment/ovn-central -n kube-system
# 19. check nb and sb on every member: takes 0:00, tolerates 0/0
step 19 'check nb and sb on every member' in_order
# 20. clear the files on kube-ovn-control-plane2: takes 0:00, tolerates 0/0
step 20 'clear the files on kube-ovn-control-plane2' clear_files \
    kube-ovn-control-plane2 172.18.0.4
# 21. set OVN_DB_IPS of kube-ovn-controller: takes 0:00, tolerates 0/0
#    undo: kubectl set env deployment/kube-ovn-controller -n kube-system
#      OVN_DB_IPS="172.18.0.3,172.18.0.4,172.18.0.5"
step 21 'set OVN_DB_IPS of kube-ovn-controller' kubectl set env \
    deployment/kube-ovn-controller -n kube-system \
    OVN_DB_IPS="172.18.0.3,172.18.0.5"
# 22. wait for the kube-ovn-controller pods: takes 0:12, tolerates 0/0
step 22 'wait for the kube-ovn-controller pods' wait_clients \
    kube-ovn-controller
# 23. set OVN_DB_IPS of ovs-ovn: takes 0:00, tolerates 0/0
#    undo: kubectl set env daemonset/ovs-ovn -n kube-system
#      OVN_DB_IPS="172.18.0.3,172.18.0.4,172.18.0.5"
step 23 'set OVN_DB_IPS of ovs-ovn' kubectl set env daemonset/ovs-ovn -n \
    kube-system OVN_DB_IPS="172.18.0.3,172.18.0.5"
# 24. restart ovs-ovn one by one: takes 2:00, tolerates 0/0
step 24 'restart ovs-ovn one by one' restart_agents ovs-ovn 1
# 25. confirm addresses, replicas and labels: takes 0:10, tolerates 0/0
step 25 'confirm addresses, replicas and labels' confirm_end \
    172.18.0.3,172.18.0.5 kube-ovn-control-plane kube-ovn-control-plane3

[ "$next" -le 25 ] || {
  next=$steps; note done; unpin_cluster
  say 'next: before the Kube-OVN installer runs again, make sure that its'
  say '      values, inventory or node label select exactly'
  say '      172.18.0.3,172.18.0.5. An old list with 172.18.0.4 can make that'
  say '      node bootstrap a second, empty cluster. For the setting, see'
  say '      docs/how-to/change-a-node.md#update-the-installer'
  say 'All 25 steps are done.'
}

# Machine-readable plan for ovnswap lint, gate and rehearse. Do not edit.
#= {"procedure":"guarded","verb":"remove","old":{"node":"kube-ovn-control-plane
#= 2","address":"172.18.0.4"},"new":null,"order":"update\u0020the\u0020addresse
#= s\u0020first,\u0020and\u0020kick\u0020after\u0020the\u0020pod\u0020on\u0020k
#= ube-ovn-control-plane2\u0020is\u0020deleted.\u0020This\u0020keeps\u0020all\u
#= 0020voters\u0020during\u0020the\u0020restarts\u0020(3\u0020servers\u0020tole
#= rate\u00201\u0020failure,\u0020but\u00202\u0020would\u0020tolerate\u00200)",
#= "steps":[{"step":"AwaitInOrder","down":[],"seal":"70a0d185efa6"},{"step":"Ba
#= ckup","database":"nb","seal":"2208d343096d"},{"step":"Backup","database":"sb
#= ","seal":"870b1629e148"},{"step":"SetMinReadySeconds","workload":"ovn-centra
#= l","seconds":30,"seal":"1601a38ee9f9"},{"step":"PauseRollout","workload":"ov
#= n-central","seal":"3ed04cb232c8"},{"step":"KeepPodForLast","node":"kube-ovn-
#= control-plane2","restarts":true,"seal":"c01abc4d4af6"},{"step":"SetEnv","kin
#= d":"Deployment","workload":"ovn-central","variable":"NODE_IPS","addresses":[
#= "172.18.0.3","172.18.0.5"],"restarts_members":false,"seal":"3fe469be7f83"},{
#= "step":"RollNextPod","number":1,"total":3,"last":"kube-ovn-control-plane2","
#= newcomer":"","leaver":"","apart":[],"accept_stall":false,"seal":"af691b317ad
#= d"},{"step":"RollNextPod","number":2,"total":3,"last":"kube-ovn-control-plan
#= e2","newcomer":"","leaver":"","apart":[],"accept_stall":false,"seal":"f11878
#= a29d18"},{"step":"Unlabel","node":"kube-ovn-control-plane2","key":"kube-ovn/
#= role","seal":"e95344dd71b2"},{"step":"RollNextPod","number":3,"total":3,"las
#= t":"kube-ovn-control-plane2","newcomer":"","leaver":"172.18.0.4","apart":[],
#= "accept_stall":false,"seal":"e9816e64f90f"},{"step":"ConfirmAddresses","addr
#= esses":["172.18.0.3","172.18.0.5"],"seal":"b7ce1ea74bc5"},{"step":"Remove","
#= database":"nb","address":"172.18.0.4","seal":"9c29b4928d0b"},{"step":"Remove
#= ","database":"sb","address":"172.18.0.4","seal":"6038d22a81eb"},{"step":"Sca
#= leIn","workload":"ovn-central","replicas":2,"seal":"f9536cefe748"},{"step":"
#= ResumeRollout","workload":"ovn-central","seal":"7349500b9c6c"},{"step":"SetM
#= inReadySeconds","workload":"ovn-central","seconds":0,"seal":"50b3900a897b"},
#= {"step":"RolloutStatus","kind":"Deployment","workload":"ovn-central","restar
#= ts_members":false,"seal":"ae4dbb953bc6"},{"step":"AwaitInOrder","down":[],"s
#= eal":"4988e1ec3b42"},{"step":"ClearFiles","node":"kube-ovn-control-plane2","
#= address":"172.18.0.4","directory":"/etc/origin/ovn","seal":"baf2b2ef6796"},{
#= "step":"SetEnv","kind":"Deployment","workload":"kube-ovn-controller","variab
#= le":"OVN_DB_IPS","addresses":["172.18.0.3","172.18.0.5"],"restarts_members":
#= false,"seal":"1d8d0d99da91"},{"step":"AwaitClients","workload":"kube-ovn-con
#= troller","seal":"7006044864bb"},{"step":"SetEnv","kind":"DaemonSet","workloa
#= d":"ovs-ovn","variable":"OVN_DB_IPS","addresses":["172.18.0.3","172.18.0.5"]
#= ,"restarts_members":false,"seal":"d39f40737fef"},{"step":"RestartOutdated","
#= workload":"ovs-ovn","seal":"4a7b8ec226dd"},{"step":"ConfirmEnd","addresses":
#= ["172.18.0.3","172.18.0.5"],"seal":"b8d89112b4a2"}],"rest":"dc5f24421b80"}
