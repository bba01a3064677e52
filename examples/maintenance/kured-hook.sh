#!/bin/sh
# The hooks that make kured wait for ovn-central. Install this file and ovnswap on every node, and start kured with:
#
#   --reboot-sentinel-command=/usr/local/bin/kured-hook.sh required
#   --reboot-command=/usr/local/bin/kured-hook.sh reboot
#   --drain-pod-selector=app!=ovn-central
#
# kured runs both commands in the host's mount namespace, with the environment of its own pod. Set OVNSWAP_CONTEXT,
# OVNSWAP_ALLOW_CLUSTER and KUBECONFIG in its DaemonSet. KUBECONFIG is a path on the host.
set -eu

# Enter the host's network unless kured has hostNetwork. A node's kubeconfig and resolver may point to 127.0.0.1.
host_network=${HOST_NETWORK:-/proc/1/ns/net}
if [ -r "$host_network" ] && [ "$(readlink "$host_network")" != "$(readlink /proc/self/ns/net)" ]; then
  exec nsenter "--net=$host_network" sh "$0" "$@"
fi

case ${1:-} in
  required) # kured runs this every minute. Exit code 0 makes it take its lock and drain the node.
    [ -e "${REBOOT_SENTINEL:-/var/run/reboot-required}" ] || exit 1
    ovnswap check stop "$KURED_NODE_ID" --backend kube --quick
    ;;
  test) # Check the installation, the credentials and the connection without changing anything.
    ovnswap check stop "$KURED_NODE_ID" --backend kube
    ;;
  reboot) # After a failure, kured restarts, uncordons the node and tries again in its next period.
    ovnswap apply stop "$KURED_NODE_ID" --backend kube --wait 10m
    systemctl reboot
    ;;
  *)
    echo "usage: $0 required|reboot|test" >&2
    exit 2
    ;;
esac
