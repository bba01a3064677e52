# The functions of LOCK-FREE. See lock_free.py for the rule.

# check_lock: fail if ovnswap apply or a node's stop holds the Lease ovnswap.
check_lock() { pinned until_so 30 'the lock' lock_holder; }

lock_holder() (
  notes=".metadata.annotations['ovnswap"
  path="{$notes/expires']} {$notes/run-id']}"
  found=$(k get lease ovnswap --ignore-not-found -o "jsonpath=$path" 2>&1) ||
    query_failed "$found"
  expires=$(printf '%s\n' "$found" | grep -Eo '^[0-9]+ ') || exit 0
  [ "${expires% }" -gt "$(date +%s)" ] || exit 0
  id=$(printf '%s\n' "$found" | grep -Eo '[A-Za-z0-9.+-]+$')
  give_up "LOCK-FREE: the cluster is locked by $id -> wait, or if that run" \
    "or reboot has ended: ovnswap lock release --run-id $id"
)
