# Make one leadership transfer without risking quorum.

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

# is_release_affected: like can_transfer_stop_leader, but fail if the release
# is unknown.
is_release_affected() {
  central '{.spec.template.spec.containers[0].image}' |
    grep -Eq ':v1[.][0-9]+[.][0-9]+' && can_transfer_stop_leader
}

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
# The node's other database may move too, or first. Such a transfer also fails
# if a file on NODE is damaged, even if it is required.
transfer_leadership() (
  if ! can_transfer_stop_leader; then
    [ "$1$3" != nb ] || try_for 12 hand_over_northd members
    send_transfer "$1" "$2"
    sleep 1
    try_for 12 hand_over_northd leaders
    exit 0
  fi
  [ -n "$3" ] || keeps_quorum_without "$2" || exit
  if ! why=$(damaged_leader "$2"); then
    warn "FILES-INTACT: skipped a leadership transfer: $why"
    exit 1
  fi
  databases=$1
  if [ -z "$3" ]; then  # Query the cluster again, because the check takes time.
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
