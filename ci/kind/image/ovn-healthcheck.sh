#!/bin/bash
# The readiness and liveness probe. It fails unless northd and both servers are running. In most releases, it also fails
# if a server has failed, has left or is a disconnected candidate. Newer releases also check the files, and fail while a
# server is joining.
. /kube-ovn/profile.sh
. /kube-ovn/actions.sh
. /kube-ovn/decisions.sh

healthy() { # healthy STATUS-TEXT
  local status role
  status=$(sed -n 's/^Status: //p' <<<"$1")
  role=$(sed -n 's/^Role: //p' <<<"$1")
  [[ $status != *failed* ]] || return 1
  [[ $status != *disconnected* || $role != candidate ]] || return 1
  [ "$JOINING_IS_HEALTHY" = 1 ] || [[ $status != *joining* ]]
}

# Standalone servers have no cluster/status command. Depending on the release, the files or NODE_IPS indicate that mode.
is_accepted_as_standalone() {
  local db
  [ "$HEALTH_ACCEPTS_STANDALONE" = 1 ] || return 1
  if [ "$SELECTS_MODE_BY_FILES" = 0 ]; then
    [ -z "${NODE_IPS:-}" ]
    return
  fi
  for db in nb sb; do
    file_state $db
    [ "$KIND" = standalone ] || return 1
  done
}

is_running ovn-northd && is_running ovnnb_db && is_running ovnsb_db || exit 1
[ "$HEALTH_CHECKS_STATUS" = 1 ] || exit 0
! is_accepted_as_standalone || exit 0
for db in nb sb; do
  if [ "$HEALTH_CHECKS_FILES" = 1 ]; then
    file_state $db
    is_intact || { echo "$db persistent Raft log validation failed" && exit 1; }
  fi
  text=$(ovs-appctl -T 30 -t "$(control $db)" cluster/status ${SCHEMA[$db]} 2>&1) && healthy "$text" || exit 1
done
