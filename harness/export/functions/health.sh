# Evaluate the health of nb and sb.

# read_raft MODE [IP...]: evaluate the output of `ask`. MODE selects the result:
#   trouble  the first health problem, ignoring the servers at the IPs
#   half     like trouble, but a minority of the other servers may be unhealthy
#   voter    like trouble, but the IPs may also have stale server IDs
#   repair   like trouble, but the IPs may also be joining or claim leadership,
#            and any address with stale server IDs is ignored
#   members  the address of each member
#   states   the address of each member, followed by "live" or "down"
#   leader   the node of the leader
#   at       the Raft addresses that any member lists at the IPs
#   entry    like at, but only from the leader if there is one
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
    # The leader sends nothing new to a follower until it has acknowledged the
    # entries that it already has. After a full disk, it may never do so.
    function is_unacknowledged(peer,  awaited) {
      if (peer == leader || ((leader, peer) in next_index) == 0) return 0
      awaited = next_index[leader, peer]
      return awaited <= last[leader] && awaited <= last[peer]
    }
    function problem_of(peer,  k) {
      if (member[peer] == 0) return "is down or is not a member"
      if (gone[peer] != "") return "is terminating"
      if (cluster[peer] != ours) return "has another cluster ID"
      if (peer != leader && follows[peer] != name[leader] &&
          (follows[peer] in rival) == 0)
        return "does not follow the leader"
      if (count[peer] != total) return "has an outdated member list"
      if (last[leader] - match_index[leader, peer] > 16)
        return "lags behind the leader"
      if (is_unacknowledged(peer)) return "receives no new entries"
      for (k = 1; k <= total && what != "half"; k++)
        if (is_ignored(hosts[k]) == 0 && disconnected(peer, hosts[k]))
          return "cannot reach " hosts[k]
      return ""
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
    /^Adding server/ && is_repaired(host($6)) == 0 {
      joining[ip]++; announced[ip, $4] = 1
    }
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
      # A former leader can keep the "Adding server" line after the join.
      if (announced[ip, $2]) joining[ip]--
      if ($0 ~ /\(adding/ && is_repaired(server) == 0) pending[ip] = 1
      if ($0 ~ /\(removing/) pending[ip] = 1
      for (i = 5; i <= NF; i++) {
        if ($i ~ /^match_index=/) match_index[ip, server] = substr($i, 13) + 0
        if ($i ~ /^next_index=/) next_index[ip, server] = substr($i, 12) + 0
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
      if (pending[leader] || joining[leader] > 0)
        bad("a server is being added or removed")
      if (last[leader] - open[leader] < first[leader])
        bad("the leader has not committed an entry of its term")
      total = split(lists[leader], hosts, " ")
      for (i = 1; i <= total; i++)
        if (what == "repair" && times[hosts[i]]++)
          ignored = ignored hosts[i] " "
      for (i = 1; i <= total; i++) {
        peer = hosts[i]
        if (seen[peer]++ && (what ~ /^(voter|repair)$/) * is_ignored(peer) == 0)
          bad("two servers are configured at " peer)
        if (is_ignored(peer)) continue
        rest++
        why = problem_of(peer)
        if (why != "" && what == "half") down++
        else if (why != "") bad("the server at " peer " " why)
      }
      if (down * 2 >= rest && down) bad("too many servers are unhealthy")
      for (peer in cluster)
        if (cluster[peer] != "" && cluster[peer] != ours &&
            is_ignored(peer) == 0)
          bad("the server at " peer " has another cluster ID")
      if (what ~ /^(trouble|half|voter|repair)$/ && trouble != "") print trouble
      if (what == "leader" && leader != "") print node[leader]
      if (what == "entry" && leaders != 1) what = "at"
      if (what == "entry") for (i = 1; i <= total; i++)
        if (is_ignored(hosts[i])) print raw[leader, i]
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
  [ -z "$why" ] || end_lasting_stall
  [ -z "$why" ] || exit 0
  keep_together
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
wait_join() { wait_voter "$@" && check_client_ports; }

# member_states nb|sb [IP...]: print each member's address, followed by "live"
# or "down". Fail if there is no leader. See read_raft for the IPs.
member_states() (
  db=$1
  shift
  found=$(ask "$db" | read_raft states "$@")
  [ -n "$found" ] || query_failed "$db has no leader"
  echo "$found"
)

# no_leader nb|sb: print a reason to wait if the database has no leader.
no_leader() (
  found=$(member_states "$1") || query_failed "$found"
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
