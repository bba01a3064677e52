#!/bin/sh
# Usage, in a kind node: local-routes.sh install|add RANGE...
#
# Keep traffic to the cluster's Service and pod ranges on the Docker network.
#
#   add      Add a route for each RANGE.
#   install  Also add the routes before each start of the kubelet. This copy of the script must stay in the node.
#
# After a reboot, pods can start before kube-proxy and the pod network have restored their rules and routes. Their
# packets would then follow the default route, and Docker would forward them to the network of the host.
#
# The routes have no gateway, so such a packet fails at address resolution. An "unreachable" route would break Services,
# because the kernel looks up the route of a local packet before kube-proxy's rules rewrite its destination.
#
# The routes are in a separate table, because kube-ovn-cni deletes its own route to a subnet if the main table has the same
# prefix on another interface (routeDiff in pkg/daemon/controller_linux.go). Every route of the main table, except for the
# default route, takes precedence over them.
set -eu

TABLE=4096
PRIORITY=32764 # This rule and the next one come just before the kernel's rule for the main table, which has 32766.

ensure_rule() { # ensure_rule FAMILY PRIORITY RANGE ACTION...
  rule_family=$1 priority=$2 destination=$3
  shift 3
  if [ -z "$(ip "$rule_family" rule show priority "$priority" to "$destination")" ]; then
    ip "$rule_family" rule add priority "$priority" to "$destination" "$@"
  fi
}

command=$1
shift
if [ "$command" = install ]; then
  mkdir -p /etc/systemd/system/kubelet.service.d
  printf '[Service]\nExecStartPre=/bin/sh %s add %s\n' "$0" "$*" >/etc/systemd/system/kubelet.service.d/05-local-routes.conf
  systemctl daemon-reload
fi
for range; do
  case $range in *:*) family=-6 ;; *) family=-4 ;; esac
  device=$(ip $family route show default | sed -n '1s/.* dev \([^ ]*\).*/\1/p')
  [ -n "$device" ] || continue
  ip $family route replace "$range" dev "$device" table $TABLE
  ensure_rule $family $PRIORITY "$range" lookup main suppress_prefixlength 0
  ensure_rule $family $((PRIORITY + 1)) "$range" lookup $TABLE
  # A cluster that was kept from ovnswap 0.4.0 to 0.6.0 has this route in the main table.
  ip $family route delete "$range" dev "$device" metric 4096 2>/dev/null || true
done
