# Evaluate the health of nb and sb.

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
