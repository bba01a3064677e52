#!/bin/bash
# Add the commands and defaults of Kube-OVN's ovsdb-tool to the upstream tool, for the scripts in LAB_SCRIPTS.
# The image has this script as /usr/local/bin/ovsdb-tool, which precedes the upstream tool on PATH.
. /kube-ovn/profile.sh
. /kube-ovn/raft-files.sh

ovsdb-tool() { /usr/bin/ovsdb-tool "$@"; }

join_with_server_id() { # join_with_server_id SID FILE ARGUMENT...
  ovsdb-tool "${@:3}" && set_server_id "$2" "$1"
}

rejoin_cluster() { # rejoin_cluster FILE HEADER LOCAL REMOTE...
  local name cid sid
  name=$(read_header_field "$2" name) cid=$(read_header_field "$2" cluster_id) sid=$(read_header_field "$2" server_id)
  if [[ $cid != *[!0-]* || $sid != *[!0-]* ]]; then
    echo "ovsdb-tool: the saved Raft header lacks the cluster ID or the server ID" >&2
    return 1
  fi
  join_with_server_id "$sid" "$1" --cid="$cid" join-cluster "$1" "$name" "${@:3}"
}

options=() sid=''
while [[ ${1:-} == -* ]]; do
  case $1 in
    --sid) sid=$2 && shift ;;
    --cid) options+=("--cid=$2") && shift ;;
    *) options+=("$1") ;;
  esac
  shift
done

case ${1:-},${sid:+sid} in
  join-cluster,sid) join_with_server_id "$sid" "$2" "${options[@]}" "$@" ;;
  rejoin-cluster,) rejoin_cluster "${@:2}" ;;
  fix-cluster,) remove_unreadable_end "$2" ;;
  create-cluster,) ovsdb-tool --election-timer="$ELECTION_MS" "${options[@]}" "$@" ;;
  *) exec /usr/bin/ovsdb-tool "${options[@]}" "$@" ;;
esac
