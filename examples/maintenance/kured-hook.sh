#!/bin/sh
# The hooks that make kured wait for ovn-central. Install this file and ovnswap on every node, and start kured with:
#
#   --reboot-sentinel-command=/usr/local/bin/kured-hook.sh required
#   --reboot-command=/usr/local/bin/kured-hook.sh reboot
#   --drain-pod-selector=app!=ovn-central
#
# kured runs both commands in the host's mount namespace, with the environment and the network of its own pod. Set
# OVNSWAP_CONTEXT, OVNSWAP_ALLOW_CLUSTER and KUBECONFIG in its DaemonSet. KUBECONFIG is a path on the host.
set -eu

case ${1:-} in
  required) # Exit code 0 makes kured take its lock and drain the node.
    [ -e "${REBOOT_SENTINEL:-/var/run/reboot-required}" ] || exit 1
    ovnswap check stop "$KURED_NODE_ID" --backend kube
    ;;
  reboot) # After a failure, kured restarts, uncordons the node and tries again in its next period.
    ovnswap apply stop "$KURED_NODE_ID" --backend kube --wait 10m
    systemctl reboot
    ;;
  *)
    echo "usage: $0 required|reboot" >&2
    exit 2
    ;;
esac
