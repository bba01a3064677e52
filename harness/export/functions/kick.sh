# Remove a server from a database.

# listed nb|sb IP: print the Raft addresses that other members list at IP.
listed() (
  at=$(ask "$1" | read_raft at "$2") || query_failed "$at"
  [ -z "$at" ] || echo "$at" | sort -u
)

# entry_of nb|sb IP: print the Raft addresses that the leader lists at IP.
entry_of() (
  at=$(ask "$1" | read_raft entry "$2") || query_failed "$at"
  [ -z "$at" ] || echo "$at" | sort -u
)

# kick nb|sb IP: remove the server by its Raft address through another member,
# and wait until the removal is committed. A pod that has left one database
# fails its health check, which also stops its other server. Between the two
# kicks, the script must therefore not wait for a minority of unhealthy servers.
kick() (
  db=OVN_Northbound other=sb asked=half then=trouble
  [ "$1" = nb ] || db=OVN_Southbound other=nb
  [ -z "$(entry_of "$other" "$2")" ] || asked=trouble then=half
  server=$(entry_of "$1" "$2") || fail "$server"
  if [ -n "$server" ]; then
    if [ "$asked" != half ]; then
      if member_states nb | grep -qFx "$2 live"; then
        check_client_ports && until_so 9 'disk space' low_disk_space || exit
      fi
      check_remaining_files "$2" || exit
    fi
    await_kick_quorum "$1" "$2" || exit
    if [ "$1" = nb ]; then
      # After this kick, no ovn-northd could reach an sb leader on the old node.
      # Check again, because a member may have failed during the transfer.
      list_leaders
      await_kick_quorum "$1" "$2" || exit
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
  until_so 60 "$1" entry_of "$1" "$2" &&
    until_so 60 "$1" trouble_of "$1" "$2" || exit
  # The kick may have moved the leadership of nb to a node that some pods lack.
  [ "$1" = sb ] || try_for 6 keep_nb_listed
)
