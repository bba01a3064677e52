#!/bin/bash
# Emulate kube-ovn-leader-checker. Every few seconds, update this pod's leader labels and save the Raft headers.
# In some releases, the checker of a leader also terminates the pod if it finds a second leader, or if the cluster has
# fewer members than NODE_IPS lists. In newer releases, it kicks a stale member whose node has rejoined with a new ID.
# A server that is not running counts as a follower. If a server is frozen or northd is not running, the poll does nothing.
. /kube-ovn/profile.sh
. /kube-ovn/actions.sh

FATAL_EXIT_CODE=255
declare -A STRIKES=([nb]=0 [sb]=0)
declare -A STALE_MEMBER STALE_DETECTIONS
LAST_LABELS=''

print_leader_flag() { # print_leader_flag DB: print true or false, or fail if the server does not respond
  local text where="[[\"name\",\"==\",\"${SCHEMA[$1]}\"]]"
  is_running "ovn$1_db" || { echo false && return; }
  text=$(timeout 5 ovsdb-client query "unix:$(socket "$1")" \
    "[\"_Server\",{\"op\":\"select\",\"table\":\"Database\",\"where\":$where,\"columns\":[\"leader\"]}]" 2>/dev/null) || return 1
  [[ $text == *'"leader":true'* ]] && echo true || echo false
}

print_northd_flag() {
  local text target=$RUN/ovn-northd.ctl
  [ -S $target ] || target=ovn-northd # If ovn-ctl started northd, ovs-appctl finds the socket through the pidfile.
  text=$(ovs-appctl -T 5 -t $target status 2>/dev/null) || return 1
  [[ $text == *active* ]] && echo true || echo false
}

api() { # api KUBECTL-ARGUMENT...: run kubectl with this pod's service account
  local at=/var/run/secrets/kubernetes.io/serviceaccount host=$KUBERNETES_SERVICE_HOST
  [[ $host != *:* ]] || host=[$host]
  timeout 10 kubectl --server="https://$host:$KUBERNETES_SERVICE_PORT" --certificate-authority=$at/ca.crt \
    --token="$(<$at/token)" -n "$POD_NAMESPACE" "$@"
}

# Set the labels if they have changed, and on every twelfth poll, because another client may have overwritten them.
label() { # label NB SB NORTHD
  local labels=("ovn-nb-leader=$1" "ovn-sb-leader=$2" "ovn-northd-leader=$3")
  if [ "${labels[*]}" != "$LAST_LABELS" ] || ((++POLLS_SINCE_UPDATE >= 12)); then
    api label pod "$POD_NAME" "${labels[@]}" --overwrite >/dev/null || return 0
    LAST_LABELS=${labels[*]} POLLS_SINCE_UPDATE=0
  fi
}

save_header() { # save_header DB: save the cluster ID and server ID, so that they survive the loss of the database file
  local cid sid
  [ "$GENERATION" != no_header ] || return 0
  sid=$(ovsdb-tool db-sid "$(file "$1")" 2>/dev/null) || return 0
  if ! cid=$(ovsdb-tool db-cid "$(file "$1")" 2>/dev/null); then
    [ "$SAVES_JOINING_HEADER" = 1 ] || return 0
    cid=00000000-0000-0000-0000-000000000000
  fi
  format_header "${SCHEMA[$1]}" "$cid" "$sid" >"$(header "$1").new"
  mv -f "$(header "$1").new" "$(header "$1")"
}

check_leader() { # check_leader DB: run the duplicate leader check and the integrity check, for a database whose leader is in this pod
  local ip items others=() servers text has_failed_query=0
  read -ra items <<<"${NODE_IPS//,/ }"
  if [ "$DUPLICATE_STRIKES" -gt 0 ]; then
    for ip in "${items[@]}"; do
      [ "$ip" != "$(local_address)" ] || continue
      text=$(query_server "$ip" "$1" leader) || has_failed_query=1
      [[ $text != *'"leader":true'* ]] || others+=("$ip")
    done
    if [ ${#others[@]} -gt 0 ]; then
      ((++STRIKES[$1]))
    elif [ $has_failed_query = 0 ]; then # The server that did not respond may still be a leader.
      STRIKES[$1]=0
    fi
    if [ "${STRIKES[$1]}" -ge "$DUPLICATE_STRIKES" ]; then
      say "$1: multiple leaders, also ${others[*]}"
      exit $FATAL_EXIT_CODE
    fi
  fi
  if [ "$INTEGRITY_CHECK" = 1 ]; then
    servers=$(ovs-appctl -T 5 -t "$(control "$1")" cluster/status "${SCHEMA[$1]}" | sed -n '/^Servers:/,$p' | grep -c ' at ')
    if [ "$servers" -lt ${#items[@]} ]; then
      say "$1: $servers servers, ${#items[@]} in NODE_IPS"
      remove_file "$1"
      exit $FATAL_EXIT_CODE
    fi
  fi
  [ "$KICKS_DUPLICATE_MEMBERS" = 0 ] || kick_stale_duplicate "$1"
}

# Read a leader's cluster/status. Print the ID and address of an unresponsive member that shares its address with exactly
# one other member, if that member is responsive and has caught up. Print nothing during a membership change or without
# a responsive quorum.
find_stale_duplicate() {
  awk -v timeout="$STALE_MEMBER_TIMEOUT_MS" '
    function number_after(label) { return substr($0, index($0, label) + length(label)) + 0 }
    $0 == "Status: cluster member" { is_member = 1 }
    $0 == "Role: leader" { is_leader = 1 }
    /^(Adding|Removing) server |\((adding|removing)/ { is_changing = 1 }
    /^ +[0-9a-f]+ \([0-9a-f]+ at / {
      sid[++members] = $1
      address[members] = substr($4, 1, length($4) - 1)
      match_index[members] = number_after("match_index=")
      is_responsive[members] = /\(self\)/ || (/last msg / && number_after("last msg ") < timeout)
      responsive += is_responsive[members]
      members_at[address[members]]++
    }
    END {
      if (!is_member || !is_leader || is_changing || 2 * responsive <= members) exit
      for (stale = 1; stale <= members; stale++) {
        if (is_responsive[stale] || members_at[address[stale]] != 2) continue
        for (other = 1; other <= members; other++) {
          has_caught_up = match_index[other] > 0 && match_index[other] >= match_index[stale]
          if (address[other] == address[stale] && is_responsive[other] && has_caught_up) {
            print sid[stale], address[stale]
            exit
          }
        }
      }
    }'
}

kick_stale_duplicate() { # kick_stale_duplicate DB: kick a stale member that several consecutive polls have found
  local stale sid address
  stale=$(ovs-appctl -T 5 -t "$(control "$1")" cluster/status "${SCHEMA[$1]}" 2>/dev/null | find_stale_duplicate)
  read -r sid address <<<"$stale"
  [ "$sid" = "${STALE_MEMBER[$1]:-}" ] || STALE_DETECTIONS[$1]=0
  STALE_MEMBER[$1]=$sid
  [ -n "$sid" ] && ((++STALE_DETECTIONS[$1] >= DETECTIONS_BEFORE_KICK)) || return 0
  ovs-appctl -T 5 -t "$(control "$1")" cluster/kick "${SCHEMA[$1]}" "$sid" >/dev/null 2>&1 || return 0
  say "kicked stale duplicate $1 member $sid at $address"
  STALE_DETECTIONS[$1]=0
}

compact() {
  local db
  [[ $ALWAYS_COMPACTS = 1 || ${ENABLE_COMPACT:-} =~ ^(1|t|T|true|True|TRUE)$ ]] || return 0
  for db in nb sb; do
    ovs-appctl -T 30 -t "$(control $db)" ovsdb-server/compact >/dev/null 2>&1
  done
}

poll() {
  local nb sb northd
  nb=$(print_leader_flag nb) && sb=$(print_leader_flag sb) && northd=$(print_northd_flag) || return 0
  label "$nb" "$sb" "$northd"
  compact
  save_header nb
  save_header sb
  if [ "$nb" = true ]; then check_leader nb; else STRIKES[nb]=0; fi
  if [ "$sb" = true ]; then check_leader sb; else STRIKES[sb]=0; fi
}

while true; do
  poll
  sleep "${OVN_LEADER_PROBE_INTERVAL:-$CHECKER_PERIOD}"
done
