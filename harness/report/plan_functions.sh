k() { kubectl -n "$ns" "$@" </dev/null; }
say() { printf '%s\n' "$*" >&2; }
fail() { say "NOT DONE: $*"; exit 1; }
# no_list WHY: ends a look whose list can't be had. WHY stands in place of the
# list, for nobody may take it for an empty one
no_list() { echo "$*"; exit 1; }

# pods: one line for each: NAME|NODE|IP|PHASE|READY|SINCE|DELETED|NODE_IPS.
# None is a failure, but for `pods stopped`
pods() (
  ready='{.status.conditions[?(@.type=="Ready")]'
  row='{.metadata.name}|{.spec.nodeName}|{.status.podIP}|{.status.phase}|'
  row="$row$ready.status}|$ready.lastTransitionTime}|"
  row="$row{.metadata.deletionTimestamp}|{.spec.containers[*]"
  row="$row.env[?(@.name==\"NODE_IPS\")].value}"
  rows=$(k get pod -l app=ovn-central \
    -o "jsonpath={range .items[*]}$row{\"\\n\"}{end}") ||
    no_list 'error: kubectl lists no ovn-central pod'
  rows=$(echo "$rows" | grep -v '|Failed|')
  [ -n "$rows$1" ] || no_list 'error: kubectl lists no ovn-central pod'
  echo "$rows"
)
pod_on() {
  pods | awk -F'|' -v node="$1" '$2 == node && $7 == "" { print $1; exit }'
}
# live_nodes: those that are Ready, each between two blanks
live_nodes() (
  rows=$(kubectl get node --no-headers) && [ -n "$rows" ] ||
    no_list 'error: kubectl lists no node'
  echo "$rows" | awk '$2 ~ /^Ready/ { printf " %s ", $1 }'
)

# ask nb|sb [COMMAND]: what each server says of itself, below "@ IP NODE"
ask() (
  db=OVN_Northbound
  [ "$1" = nb ] || db=OVN_Southbound
  rows=$(pods) || no_list "$rows"
  echo "$rows" | sort -t '|' -rk 7,7 |
    while IFS='|' read -r pod node ip phase _ _ gone _; do
      [ "$phase" = Running ] || continue
      echo "@ $ip $node $gone"
      k exec "$pod" -c ovn-central -- ovn-appctl \
        -t "/var/run/ovn/ovn$1_db.ctl" "${2:-cluster/status}" "$db" 2>&1
    done
)

# read_raft WHAT [IP...]: reads what `ask` prints. WHAT is trouble (why it is
# not in order, but for the servers at these IPs), half (the same, while most of
# the others answer), voter (the same, and these IPs may have old ids), members,
# leader or at (the servers that any member lists at the IP)
read_raft() (
  what=$1
  shift
  awk -v what="$what" -v spared=" $* " '
    function host(address) {
      gsub(/^[a-z]+:|:[0-9]+\)?$|\[|\]/, "", address)
      return address
    }
    function reaches(one, other) {
      return links[one] ~ ("[>-]" name[other] " ")
    }
    function apart(one, other) {  # two followers, as their Connections: tell
      if (one == other || one == boss || other == boss) return 0
      if (index(links[one], "(->" name[other] ")") == 0) return 0
      return reaches(one, other) + reaches(other, one) == 0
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
      for (one in votes) if (votes[one] > votes[ours]) ours = one
      for (one in leads) if (cluster[one] == ours) { boss = one; bosses++ }
      if (bosses == 0) bad(refused == "" ? "it has no leader" : refused)
      if (bosses > 1) bad("two servers call themselves leader")
      if (pending[boss]) bad("a server is being added or removed")
      if (last[boss] - open[boss] < first[boss]) bad("its leader is new")
      total = split(lists[boss], hosts, " ")
      for (i = 1; i <= total; i++) {
        one = hosts[i]
        it = "the server at " one
        if (seen[one]++ && (what == "voter") * index(spared, " " one " ") == 0)
          bad("two servers are configured at " one)
        if (index(spared, " " one " ")) continue
        rest++
        if (what == "half" && member[one] == 0) { silent++; continue }
        if (member[one] == 0) bad(it " does not take part")
        if (gone[one] != "") bad(it " is being stopped")
        if (cluster[one] != ours) bad(it " is in another cluster")
        if (one != boss && follows[one] != name[boss]) bad(it " has no leader")
        if (count[one] != total) bad(it " has an old list of members")
        if (last[boss] - match_index[boss, one] > 16 && one != boss)
          bad(it " is behind")
        for (k = 1; k <= total; k++) {
          if (index(spared, " " hosts[k] " ")) continue
          if (apart(one, hosts[k])) bad(it " does not reach " hosts[k])
        }
      }
      if (silent * 2 >= rest && silent) bad("most servers do not take part")
      if (what ~ /^(trouble|half|voter)$/ && trouble != "") print trouble
      if (what == "leader" && boss != "") print node[boss]
      for (one in count) if (index(spared, " " one " ") == 0) told += count[one]
      if (what == "at" && told == 0) {
        print refused == "" ? "error: no server lists its members" : refused
        exit 1
      }
      if (what == "members") for (i = 1; i <= total; i++) print hosts[i]
      if (what == "at") for (one in count) if (index(spared, " " one " ") == 0)
        for (i = 1; i <= count[one]; i++)
          if (index(spared, " " host(raw[one, i]) " ")) print raw[one, i]
    }'
)

# until_so SECONDS WHAT COMMAND...: look until COMMAND prints nothing: it prints
# what is still missing
until_so() (
  left=$1 what=$2 said='' end='
'
  shift 2
  while why=$("$@") || why=${why:-"$1 failed"}; [ -n "$why" ]; do
    why=${why%%"$end"*}
    [ "$why" = "$said" ] || say "  waiting for $what: $why"
    said=$why left=$((left - 3))
    case $why in  # that will not pass
      *\(Forbidden\)* | *\(BadRequest\)* | *Unauthorized*) left=0 ;;
    esac
    [ "$left" -gt 0 ] || fail "$what: $why"
    sleep 3
  done
)

trouble_of() { ask "$1" | { shift; read_raft "${asked:-trouble}" "$@"; }; }
trouble() (
  for db in nb sb; do
    why=$(trouble_of "$db" "$@")
    [ -z "$why" ] || { echo "$db: $why"; break; }
  done
  keep_nb_listed || exit 0
  [ -z "$why" ] || exit 0
  keep_together
)
in_order() { until_so 300 'nb and sb' trouble "$@"; }

# Leaders at the leaving and the joining node are out of each other's reach:
# the joining one gives its database away
keep_together() (
  [ -n "$leaving" ] && [ -n "$joining" ] || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  case "$nb $sb" in
    "$leaving $joining") give_away sb "$joining" ;;
    "$joining $leaving") give_away nb "$joining" ;;
    *) exit 0 ;;
  esac
  echo "$leaving leads one database, and $joining the other"
)
give_away() {
  k exec "$(pod_on "$2")" -c ovn-central -- ovn-appctl \
    -t "/var/run/ovn/ovn$1_db.ctl" cluster/failure-test transfer-leadership \
    >/dev/null 2>&1
}

# keep_nb_listed: with OVN_VERSION_COMPATIBILITY set, a pod only starts if the
# leader of nb is in its NODE_IPS. Check the pods that are starting, or else the
# Deployment. If the leader is missing, transfer leadership, print why and fail
keep_nb_listed() (
  rows=$(pods) || no_list "$rows"
  new=$(ips) && [ -n "$new" ] || no_list 'error: kubectl does not show NODE_IPS'
  unlisted=$(echo "$rows" | awk -F'|' -v new="$new" '
    function has(list, ip) { return index("," list ",", "," ip ",") }
    $7 == "" && $5 == "True" { ready[$2] = $3 }
    $7 == "" && $5 != "True" && has($8, $3) && has(new, $3) { lists[++n] = $8 }
    END {
      if (n == 0) lists[++n] = new
      for (node in ready) {
        missing = 0
        for (i = 1; i <= n; i++) if (has(lists[i], ready[node]) == 0) missing++
        if (missing) out = out " " node " "; else listed++
      }
      if (listed) print out
    }')
  [ -n "$unlisted" ] || exit 0
  boss=$(ask nb | read_raft leader)
  case $unlisted in *" $boss "*) [ -n "$boss" ] || exit 0 ;; *) exit 0 ;; esac
  give_away nb "$boss"
  no_list "$boss leads nb, and is not in NODE_IPS of a starting pod"
)

# hand_over NODE: let its servers lead nothing; 20 seconds, for it only spares
# the clients an election
leads() (
  for db in nb sb; do
    [ "$(ask "$db" | read_raft leader)" = "$1" ] || continue
    give_away "$db" "$1"
    echo "$1 leads $db"
  done
  keep_nb_listed || exit 0
)
hand_over() { until_so 20 'another leader' leads "$1" || say '  it may stay'; }

# look NODE... -- [IP...]: the label is on these nodes alone, and all is in
# order but for the servers at these IPs
look() (
  nodes=''
  while [ "$1" != -- ]; do nodes="$nodes $1"; shift; done
  shift
  # shellcheck disable=SC2086 # a word each
  labelled $nodes && until_so 9 'the files' damaged "$@" && in_order "$@" &&
    check_strategy
)
# check_strategy: the rollout must replace exactly one pod at a time
check_strategy() (
  at=.spec.strategy.rollingUpdate
  found=$(central "{$at.maxSurge}/{$at.maxUnavailable}") ||
    fail 'failed to read ovn-central'
  case $found in 0/1 | 0%/1) exit 0 ;; esac
  patch='"rollingUpdate":{"maxSurge":0,"maxUnavailable":1}'
  patch="{\"spec\":{\"strategy\":{\"type\":\"RollingUpdate\",$patch}}}"
  say "Fix: kubectl patch deployment ovn-central -n $ns -p '$patch'"
  fail "maxSurge/maxUnavailable of ovn-central is $found, and must be 0/1"
)
damaged() (
  for db in nb sb; do
    ask "$db" ovsdb-server/get-db-storage-status |
      awk -v db="$db" -v spared=" $* " '
        function silent() {
          if (asked) print db " at " ip ": no answer"
        }
        ip == "" && $1 != "@" { print db ": " $0; next }
        $1 == "@" {
          silent()
          ip = $2; asked = index(spared, " " ip " ") == 0
          next
        }
        { asked = 0 }
        $0 == "status: ok" || index(spared, " " ip " ") { next }
        /^(status|Error from server|error): / || /^Error from server / {
          print db " at " ip ": " $0
        }
        END { silent() }'
  done
)
labelled() (
  names='jsonpath={.items[*].metadata.name}'
  have=$(kubectl get node -l "$label" -o "$names") ||
    fail 'kubectl did not list the nodes'
  have=$(echo "$have" | tr ' ' '\n' | sort | tr '\n' ' ')
  [ "$have" = "$(printf '%s\n' "$@" | sort | tr '\n' ' ')" ] && exit 0
  say 'Make the plan anew from: kubectl get node -o wide --show-labels'
  fail "the label $label is on other nodes than planned: $have"
)
# set_label and take_label NODE ALL...: afterwards ALL have the label
set_label() { edit_label "$label" "$@"; }
take_label() (
  case $looked_up$label in yes*kubernetes.io/* | yes*k8s.io/*)
    fail "the platform gives $label back: see ovnswap explain platform-label" ;;
  esac
  edit_label "${label%%=*}-" "$@"
)
edit_label() (
  case $label in *,*) fail "several labels place ovn-central: $label" ;; esac
  edit=$1 node=$2
  shift 2
  kubectl label --overwrite node "$node" "$edit" && labelled "$@"
)

# back_up nb|sb [NODE]: into a file here, from the leader or from that node.
# The conversion may use three quarters of the container's free memory.
# Kube-OVN takes the x from all directories in /etc/ovn when a pod starts
back_up() (
  umask 077
  node=${2:-$(ask "$1" | read_raft leader)}
  [ -n "$node" ] || fail "$1 has no leader"
  file=ovn$1_db.$node.$(date +%Y%m%d-%H%M%S).backup
  copy='cd /etc/ovn; free=$(df -B 2K --output=avail . | tail -n 1)
    if [ "$free" -lt "$(du -k "$0" | cut -f 1)" ]; then
      echo "no room for a copy"; exit 1; fi >&2
    d=ovnswap-copy; chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d
    g=/sys/fs/cgroup; m=$g/memory/memory
    max=$(cat $g/memory.max $m.limit_in_bytes 2>/dev/null)
    case $max in "" | max) ;; *)
      used=$(cat $g/memory.current $m.usage_in_bytes 2>/dev/null)
      cache=$(cat $g/memory.stat $m.stat 2>/dev/null | grep ^inactive_file)
      cache=${cache#* }; ulimit -c 0
      ulimit -v $(((max - used + cache) / 1365)) ;;
    esac
    ovsdb-tool cluster-to-standalone $d/db "$0"
    case $? in
      0) cat $d/db ;;
      134 | 137 | 139) echo "out of memory: copying the clustered file;" \
        "run ovsdb-tool cluster-to-standalone before a restore" >&2; cat "$0" ;;
      *) false ;;
    esac
    code=$?; rm -rf $d; exit $code'
  k exec "$(pod_on "$node")" -c ovn-central -- \
    sh -c "$copy" "/etc/ovn/ovn$1_db.db" >"$file" && [ -s "$file" ] &&
    say "  $file" && exit 0
  fail "the backup failed, and $file is incomplete"
)

# stop_central nb|sb... [-- CLUSTER...]: not if one of these databases has a
# leader again, but in these clusters, which were made when all was lost
left_running() (
  live=$(live_nodes) || no_list "$live"
  rows=$(pods stopped) || no_list "$rows"
  echo "$rows" | awk -F'|' -v live="$live" \
    '$2 && index(live, " " $2 " ") { print $1 " runs on " $2 }'
)
stop_central() (
  rows=$(pods stopped) || fail "$rows"
  for db in "$@"; do
    [ "$db" != -- ] || break
    [ -n "$rows" ] || break
    replies=$(ask "$db")
    unknown=$(echo "$replies" | grep -E \
      '^(error: kubectl|Unable to connect|The connection)|Forbidden|Unauthorized')
    [ -z "$unknown" ] || fail "it is unknown whether $db has a leader: $unknown"
    [ -z "$(echo "$replies" | awk -v made=" $* " '
      /^Cluster ID:/ { cluster = substr($4, 2, 36) }
      /^Role: leader/ && index(made, " " cluster " ") == 0')" ] ||
      fail "$db has a leader: nothing is lost"
  done
  k scale deployment ovn-central --replicas=0 &&
    until_so 300 'ovn-central to stop' left_running
)
# reset_agents: ovn-controller takes a younger log of sb for stale data. One on
# a node that is down forgets it by itself, as it starts anew
reset_agents() (
  live=$(live_nodes) || fail "$live"
  row='{.metadata.name}|{.spec.nodeName}{"\n"}'
  agents='app in (ovs,ovs-dpdk)'
  rows=$(k get pod -l "$agents" -o "jsonpath={range .items[*]}$row{end}") &&
    [ -n "$rows" ] || fail 'kubectl lists no pod with the label app=ovs'
  left=$(echo "$rows" | while IFS='|' read -r pod node; do
    case $live in *" $node "*) ;; *) continue ;; esac
    until_so 60 "$pod" untold "$pod" || echo "$pod"
  done)
  [ -z "$left" ] || fail "not every ovn-controller has been told:" $left
)
untold() {
  k exec "$1" -c openvswitch -- \
    ovn-appctl -t ovn-controller sb-cluster-state-reset >/dev/null 2>&1 ||
    echo 'its ovn-controller does not answer'
}

# The rollout of ovn-central
central() { k get deployment ovn-central -o "jsonpath=$1"; }
ips() {
  central '{.spec.template.spec.containers[*].env[?(@.name=="NODE_IPS")].value}'
}
# override_min_ready: set minReadySeconds to 30, and save another value in an
# annotation, from which restore_min_ready or ovnswap resume restores it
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
hold() { until_so 60 'the pause, or the next pod goes' unheld; }
unheld() {
  [ "$(central '{.spec.paused}')" = true ] ||
    k rollout pause deployment/ovn-central >&2 || echo 'kubectl has failed'
}
release() {
  paused=$(central '{.spec.paused}') || fail 'kubectl does not show the rollout'
  [ "$paused" = true ] || return 0
  k rollout resume deployment/ovn-central
}
# resume: for good, when no old pod is left that it would restart unwatched
resume() (
  old=$(old_pods)
  [ -z "$old" ] || fail "old pods are left: $old"
  release
)
old_pods() (
  rows=$(pods) || no_list "$rows"
  new=$(ips) && [ -n "$new" ] || no_list 'error: kubectl does not show NODE_IPS'
  echo "$rows" | awk -F'|' -v new="$new" '$7 == "" && $8 "" != new ""'
)
# unreplaced LEFT: until no more than LEFT old pods are left, each other one has
# a successor, and kubectl could tell
unreplaced() (
  old=$(old_pods) || no_list "$old"
  if [ "$(echo "$old" | grep -c .)" -gt "$1" ]; then
    echo 'no pod is replaced'
    exit 0
  fi
  there=$(pods | awk -F'|' '$7 == ""' | wc -l)
  [ "$there" -ge "$(central '{.spec.replicas}')" ] ||
    echo 'a new pod is missing'
)
# one_at_a_time LEFT: kubectl may be slow, or this machine asleep, and the
# rollout held only when it has taken the next pod, too
one_at_a_time() (
  old=$(old_pods) || fail "$old"
  left=$(echo "$old" | grep -c .)
  [ "$left" -lt "$1" ] || exit 0
  say "NOT DONE: $left old pods are left, and not $1: the rollout went on"
  say '  before it was held, and has restarted a member unwatched.'
  exit 3
)
unready() (
  keep_nb_listed || exit 0
  rows=$(pods) || no_list "$rows"
  echo "$rows" |
    awk -F'|' '$2 && $7 == "" && $5 != "True" { print $1 " is not Ready" }'
)
# settle: minReadySeconds passes while the rollout is held; once let go, it
# takes its pod whichever member is lost meanwhile
settle() {
  [ "$(central '{.status.availableReplicas}')" = \
    "$(central '{.spec.replicas}')" ] || sleep 30
}
# let_go LEFT: until LEFT old pods are left; then it is held, also on Ctrl-C.
# Its callers trap these signals too, so that they wait for the hold
let_go() (
  trap 'hold; exit 1' HUP INT TERM
  release
  until_so 180 'the rollout' unreplaced "$1"
  code=$?
  hold && [ "$code" = 0 ] && one_at_a_time "$1"
)

# roll_next LEFT [NODE]: one pod, never that on NODE before the others
roll_next() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order && old=$(old_pods) || exit
    goes=$(echo "$old" | sort -t '|' -k 5,5 -k 6,6r |
      awk -F'|' -v last="$2" '
        $2 == last { kept = $0; next }
        { print; other = 1; exit }
        END { if (other == 0) print kept }')
    k annotate pod "${goes%%|*}" --overwrite \
      controller.kubernetes.io/pod-deletion-cost=-1000
    goes=${goes#*|}
    hand_over "${goes%%|*}"
    in_order && let_go "$1" || exit
  fi
  hold && until_so 600 'the new pod' unready && in_order
)
# roll_new LEFT IP: the joining node's pod; it must vote before another goes
roll_new() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    in_order || exit
    old=$(old_pods) || fail "$old"
    echo "$old" | grep -qv '|True|' || fail "a member's pod would go first"
    let_go "$1" || exit
  fi
  hold && wait_voter "$2"
)
# roll_last LEFT IP: the leaving node's pod, for which no other comes
roll_last() (
  trap 'exit 1' HUP INT TERM
  one_at_a_time "$1" && todo=$(unreplaced "$1") || exit
  if [ -n "$todo" ]; then
    settle && in_order || exit
    node=$(pods | awk -F'|' -v ip="$2" '$3 == ip { print $2; exit }')
    hand_over "$node"
    in_order && let_go "$1" || exit
  fi
  hold && until_so 600 'the new pod' unready && in_order "$2"
)
# wait_voter IP [DOWN...]: until both databases have it as a caught-up voter
no_voter() (
  keep_nb_listed || exit 0
  for db in nb sb; do
    ask "$db" | read_raft members | grep -qx "$1" ||
      { echo "it is no member of $db"; exit; }
  done
  shift
  asked=voter
  trouble "$@"
)
wait_back() { until_so 60 "$1" no_voter "$1" || say '  it is not back'; }
wait_voter() { until_so 600 "$1" no_voter "$@"; }

# keep_for_last NODE: Kubernetes heeds the cost from 1.22 on; before, the pod
# goes last that is Ready for the longest time
keep_for_last() (
  in_order || exit
  mine=$(pod_on "$1")
  k annotate pod "$mine" --overwrite \
    controller.kubernetes.io/pod-deletion-cost=1000 || exit
  server=$(kubectl version | grep Server) || fail 'kubectl shows no release'
  echo "$server" | grep -Eq 'v1\.(1[0-9]|2[01])\.' || exit 0
  rows=$(pods) || fail "$rows"
  since=$(echo "$rows" | awk -F'|' -v pod="$mine" '$1 == pod { print $6 }')
  echo "$rows" | sort -t '|' -k 6,6 |
    awk -F'|' -v pod="$mine" -v since="$since" \
    '$7 == "" && $1 != pod && $6 <= since { print $1, $2 }' |
    while read -r pod node; do
      hand_over "$node"
      in_order && k delete pod "$pod" && until_so 600 'the new pod' unready &&
        in_order || exit
    done
)

# kick nb|sb IP: by the whole address, through another member, until no member
# lists it. A pod that is out of one database fails its health check, and its
# other server stops, too: between the two kicks no silent server is waited for
listed() (
  at=$(ask "$1" | read_raft at "$2") || no_list "$at"
  [ -z "$at" ] || echo "$at" | sort -u
)
kick() (
  db=OVN_Northbound other=sb asked=half then=trouble
  [ "$1" = nb ] || db=OVN_Southbound other=nb
  [ -z "$(listed "$other" "$2")" ] || asked=trouble then=half
  server=$(listed "$1" "$2") || fail "$server"
  if [ -n "$server" ]; then
    until_so 90 "$1" trouble_of "$1" "$2" || exit
    [ "$(echo "$server" | wc -l)" -eq 1 ] ||
      fail "two servers are configured at $2"
    boss=$(ask "$1" | read_raft leader)
    pod=$(pods | awk -F'|' -v ip="$2" -v boss="$boss" \
      '$3 != ip && $5 == "True" { pod = $1; if ($2 == boss) exit }
       END { print pod }')
    k exec "$pod" -c ovn-central -- ovn-appctl -t "/var/run/ovn/ovn$1_db.ctl" \
      cluster/kick "$db" "$server" || exit
  fi
  asked=$then
  until_so 60 "$1" listed "$1" "$2" && until_so 60 "$1" trouble_of "$1"
)

# scale_in N: only pods that are not Ready may go; the larger ReplicaSet shrinks
none_to_spare() (
  rows=$(pods) || no_list "$rows"
  echo "$rows" | awk -F'|' -v n="$1" '
    $7 == "" { all++; size[$8]++; idle[$8] += $5 != "True" }
    END {
      for (one in size) if (size[one] > most) most = size[one]
      for (one in size) if (size[one] == most && idle[one] < all - n)
        { print "a pod that is Ready would go"; exit }
    }'
)
scale_in() (
  now=$(central '{.spec.replicas}') && [ -n "$now" ] ||
    fail 'kubectl does not show the replicas of ovn-central'
  [ "$now" -gt "$1" ] || exit 0
  until_so 180 'a pod that may go' none_to_spare "$1" &&
    k scale deployment ovn-central --replicas="$1"
)
no_pod() { [ -n "$(pod_on "$1")" ] || echo 'it has none yet'; }
wait_pod() { until_so 120 "a pod on $1" no_pod "$1" && in_order; }
still_ready() (
  rows=$(pods) || no_list "$rows"
  echo "$rows" |
    awk -F'|' -v n="$1" '$2 == n && $7 == "" && $5 == "True" { print $1 }'
)
wait_not_ready() {
  until_so 180 "the pod on $1 to be NotReady" still_ready "$1" && return
  pod=$(pod_on "$1") && [ -n "$pod" ] && k delete pod "$pod"
}

# quoted_directory: print the database directory as one shell word, for a
# command that the operator pastes on a node
quoted_directory() (
  [ -n "$directory" ] || fail 'the database directory is unknown'
  [ "$(printf '%s\n' "$directory" | wc -l)" -eq 1 ] ||
    fail 'the database directory contains a line break'
  printf '%s\n' "$directory" |
    sed "\\|[^A-Za-z0-9_./-]|{ s/'/'\\\\''/g; s/.*/'&'/; }"
)
# clear_files NODE IP: by somebody who can log in there
clear_files() (
  for db in nb sb; do
    server=$(listed "$db" "$2") || fail "$server"
    [ -z "$server" ] || fail "$2 is still a member of $db"
  done
  quoted=$(quoted_directory) || exit
  person "On $1, type:  if [ \"\$(ip addr show to $2)\" ]; \
then cd $quoted && \
for f in ovnnb_db.db ovnnb_db.hdr ovnsb_db.db ovnsb_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done; \
else echo wrong node; fi"
)

# would_found IP nb|sb: without a file the first node of NODE_IPS founds a
# second cluster, or finds none, unless other servers of that list lead
would_found() (
  rows=$(pods) || no_list "$rows"
  new=$(ips) && [ -n "$new" ] || no_list 'error: kubectl does not show NODE_IPS'
  own=$(echo "$rows" | awk -F'|' -v ip="$1" '$3 == ip && $7 == "" { print $8 }')
  for db in nb "$2"; do
    boss=$(ask "$db" | read_raft leader)
    [ -n "$boss" ] || no_list "$db has no leader"
    at=$(echo "$rows" | awk -F'|' -v n="$boss" '$2 == n { print $3; exit }')
    for list in $new $own; do
      case $list, in "$1",*) ;; *) continue ;; esac
      case ${list#"$1"}, in *",$at,"*) continue ;; esac
      give_away "$db" "$boss"
      no_list "$boss leads $db, and $1 does not look for a leader there"
    done
  done
)
# set_aside nb|sb NODE IP: in its pod, or by somebody who can log in there
set_aside() (
  until_so 60 'another leader' would_found "$3" "$1" || exit
  move="for f in ovn$1_db.db ovn$1_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done"
  pod=$(still_ready "$2") || fail "$pod"
  [ -n "$pod" ] &&
    k exec "$pod" -c ovn-central -- sh -ec "cd /etc/ovn; $move" && exit 0
  quoted=$(quoted_directory) || exit
  person "On $2, type:  if [ \"\$(ip addr show to $3)\" ]; \
then cd $quoted && $move; else echo wrong node; fi"
)

# Who connects to ovn-central: pods on live nodes that are not Ready, or that
# have old addresses (with `old`: only these)
stale() (
  ip='.env[?(@.name=="OVN_DB_IPS")].value}'
  new=$(k get "$1" -o "jsonpath={.spec.template.spec.containers[*]$ip")
  app=$(k get "$1" -o 'jsonpath={.spec.template.metadata.labels.app}')
  [ -n "$new" ] && [ -n "$app" ] ||
    no_list "error: $1 shows no OVN_DB_IPS, or no label app"
  live=$(live_nodes) || no_list "$live"
  row='{.metadata.name}|{.spec.nodeName}|{.metadata.deletionTimestamp}|'
  row="$row{.status.conditions[?(@.type==\"Ready\")].status}|"
  rows=$(k get pod -l "app=$app" \
    -o "jsonpath={range .items[*]}$row{.spec.containers[*]$ip{\"\\n\"}{end}") &&
    [ -n "$rows" ] ||
    [ "$(k get "$1" -o 'jsonpath={.status.desiredNumberScheduled}')" = 0 ] ||
    no_list "error: kubectl lists no pod with the label app=$app"
  echo "$rows" |
    awk -F'|' -v live="$live" -v new="$new" -v only="$2" '
      index(live, " " $2 " ") == 0 { next }
      $5 "" != new "" && $3 == "" { print $1 " has old addresses"; next }
      only == "" && ($4 != "True" || $3) { print $1 " is not Ready" }'
)
wait_clients() { until_so 600 "$1" stale "deployment/$1"; }
# restart_agents DAEMONSET N: N nodes at a time, if it does not roll by itself
restart_agents() (
  how=$(k get daemonset "$1" -o 'jsonpath={.spec.updateStrategy.type}')
  down=$(kubectl get node --no-headers | awk '$2 ~ /^NotReady/ { print $1 }')
  [ -z "$down" ] || say "  left out, for they are down: $down"
  if [ "$how" != OnDelete ] && [ -z "$down" ]; then
    k rollout status "daemonset/$1" || exit
  fi
  while lot=$(stale "daemonset/$1" old) || fail "$lot"; [ -n "$lot" ]; do
    echo "$lot" | head -n "$2" | while read -r pod _; do
      k delete pod "$pod" --wait=false
    done
    until_so 300 "$1" unready_of "daemonset/$1" || exit
  done
  until_so 300 "$1" stale "daemonset/$1"
)
unready_of() { stale "$1" | grep -v 'has old addresses' || true; }

# confirm IPS: they are in NODE_IPS still, and members of both databases
confirm() (
  [ "$(ips)" = "$1" ] || fail "somebody has changed NODE_IPS to $(ips)"
  for db in nb sb; do
    members=$(ask "$db" | read_raft members)
    for ip in $(echo "$1" | tr , ' '); do
      echo "$members" | grep -qx "$ip" || fail "$ip is no member of $db"
    done
  done
)
# confirm_end IPS NODE...: so are OVN_DB_IPS, replicas and labels
confirm_end() (
  sleep 10
  confirm "$1" || exit
  ip='{.spec.template.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value}'
  rows=$(k get deployment,daemonset \
    -o "jsonpath={range .items[*]}{.metadata.name} $ip{\"\\n\"}{end}") &&
    [ -n "$rows" ] || fail 'kubectl lists no workloads'
  other=$(echo "$rows" | awk -v ips="$1" '$2 && $2 != ips')
  [ -z "$other" ] || fail "other OVN_DB_IPS: $other"
  shift
  [ "$(central '{.spec.replicas}')" -eq $# ] ||
    fail "ovn-central has other replicas than $#"
  labelled "$@" && in_order
)

# person TEXT: stops until somebody has typed go. What was pasted behind it is
# no answer, and is dropped
person() (
  say "$1"
  tty=$(stty -g </dev/tty) || fail 'there is no terminal to ask at'
  stty -icanon min 0 time 3 </dev/tty
  lost=''
  while [ -n "$(dd bs=4096 count=1 2>/dev/null </dev/tty)" ]; do lost=yes; done
  stty "$tty" </dev/tty
  [ -z "$lost" ] ||
    say "  What was pasted behind it is not run: paste on from step $next."
  while printf 'Type go to go on: ' >/dev/tty; do
    IFS= read -r answer </dev/tty || exit 1
    [ "$answer" != go ] || exit 0
  done
)
# typed COMMAND WHEN: run it; somebody looks until WHEN
typed() { say "+ $1" && eval "$1" && person "Look until $2"; }

# step N WORDS COMMAND...: in its turn, and if the one before is done
step() {
  [ "$1" -ge "$next" ] || return 0
  if [ "$1" -gt "$next" ]; then
    say "step $1 is not run: step $next comes first"
    return 1
  fi
  doing=$2
  shift 2
  say "step $next: $doing"
  note running
  "$@" && next=$((next + 1)) && return 0
  stopped $?
  case $- in *i*) return 1 ;; esac
  exit 1
}
# stopped CODE: where one stands, and how to go on; 3: with another plan
stopped() {
  note stopped
  case $unsafe in
    *" $next "*) say 'Do not leave the cluster like this: go on soon.' ;;
  esac
  if [ "$1" = 3 ]; then
    say "STOPPED at step $next. Look at the cluster, and make the plan anew."
  else
    case $- in *i*) script=plan.sh ;; *) script=$0 ;; esac
    say "STOPPED at step $next. To go on there: sh $script $next"
  fi
}
# note STATE: for ovnswap status in another terminal. It is the record that
# ovnswap apply leaves, too, on the Lease ovnswap, behind those of other runs
note() (
  [ -n "$changes" ] || exit 0
  path="{.metadata.annotations['ovnswap/runs']}"
  runs=$(k get lease ovnswap -o "jsonpath=$path") ||
    kubectl -n "$ns" create -f - <<END || exit 0 # Keep unread records.
{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
 "metadata": {"name": "ovnswap"}, "spec": {}}
END
  own="{\"run_id\":\"$run\",$record,\"step\":\"$next/$steps $doing\","
  own="$own\"who\":\"$(id -un)\",\"host\":\"$(uname -n)\",\"state\":\"$1\"}"
  others=$(printf %s "$runs" | sed "s/,*{\"run_id\":\"$run\"[^}]*}//
    s/]\$//; s/^\[,*//")
  k annotate lease ovnswap --overwrite "ovnswap/runs=[$others${others:+,}$own]"
) >/dev/null 2>&1
# phase N TEXT: asks before step N
phase() {
  [ "$1" -le "$next" ] || return 0
  doing=$2
  if [ "$1" -lt "$next" ] || person "$2"; then
    changes=yes
    return 0
  fi
  case $- in *i*) return 1 ;; esac
  exit 1
}
