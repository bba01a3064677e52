# Hand ovn-northd's lock to an instance that can reach the leaders.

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
