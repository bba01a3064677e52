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
# because the kernel looks up the route of a local packet before kube-proxy's rules rewrite its destination. The high
# metric gives precedence to the pod network's own routes.
set -eu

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
  [ -z "$device" ] || ip $family route replace "$range" dev "$device" metric 4096
done
