#!/bin/bash
# Restart ovn-central on two nodes to release memory.
set -euo pipefail
source "$(dirname "$0")/../lib/common.sh"

log "backing up nb, because ovn-northd can rebuild sb"
backup_database nb OVN_Northbound

restart_member kube-ovn-control-plane2
wait_for_central

restart_member kube-ovn-control-plane3
wait_for_central
log "done"
