# Shared helpers for the ovn-central maintenance scripts.
NAMESPACE=kube-system
BACKUP_DIR=/tmp

log() {
  echo "[ovn-maintenance] $*" >&2
}

backup_database() {
  local db=$1 schema=$2 pod
  pod=$(kubectl -n "$NAMESPACE" get pod -l "ovn-$db-leader=true" -o 'jsonpath={.items[0].metadata.name}')
  kubectl -n "$NAMESPACE" exec "$pod" -- ovsdb-client backup "unix:/var/run/ovn/ovn${db}_db.sock" "$schema" >"$BACKUP_DIR/$db.backup"
}

restart_member() {
  kubectl -n "$NAMESPACE" delete pod -l app=ovn-central --field-selector "spec.nodeName=$1"
}

wait_for_central() {
  kubectl -n "$NAMESPACE" rollout status deployment/ovn-central --timeout=5m
}
