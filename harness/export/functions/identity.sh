# Pin the kubeconfig context, and verify that it leads to the plan's cluster.

# pin_cluster [UID]: copy the current kubeconfig context to a private file, and
# verify that it leads to the plan's cluster. All steps use that copy, so a
# context switch or an edit of the kubeconfig cannot redirect them.
pin_cluster() {
  unpin_cluster
  trap unpin_cluster EXIT
  # In a pod, kubectl needs no context, and --minify would fail.
  pinned_context=$(kubectl config current-context 2>/dev/null </dev/null) ||
    pinned_context=''
  if ovnswap_kubeconfig=$(mktemp) && kubectl config view --flatten \
    ${pinned_context:+--minify} >"$ovnswap_kubeconfig" </dev/null; then
    verified_uid=$(pinned identify_cluster "$1") || verified_uid=''
  else
    say 'NOT DONE: failed to copy the kubeconfig (mktemp or kubectl config' \
      'view failed) -> fix the error above, then run the script again'
  fi
  if [ -z "$verified_uid" ]; then
    unpin_cluster
    case $- in *i*) return 1 ;; esac
    exit 1
  fi
  say "cluster: $verified_uid (context ${pinned_context:-not set})"
  # A recovery replaces the Raft cluster IDs, so resuming it requires the UID.
  [ -n "$plan_uid" ] || [ -z "$1$is_recovery" ] || resume_uid=$verified_uid
}

unpin_cluster() {
  [ -z "$ovnswap_kubeconfig" ] || rm -f "$ovnswap_kubeconfig"
  ovnswap_kubeconfig='' verified_uid=''
}

# pinned COMMAND...: run COMMAND with the copy of the kubeconfig. Plugins such
# as kubectl ko inherit it, and a shell that the script is pasted into does not.
pinned() (
  trap 'exit 1' HUP INT TERM
  [ -n "$ovnswap_kubeconfig" ] || exit 1
  export KUBECONFIG="$ovnswap_kubeconfig"
  "$@"
)

# query_uid: print the UID of the kube-system namespace, or fail.
query_uid() (
  found=$(k get namespace kube-system -o 'jsonpath={.metadata.uid}') &&
    printf '%s\n' "$found" | grep -Ex '[A-Za-z0-9-]+'
)

# require_uid: like query_uid, but retry while the API server is unavailable.
require_uid() (
  for delay in 3 3 3 3 3; do
    query_uid && exit 0
    sleep "$delay"
  done
  query_uid || fail 'cannot verify the cluster (failed to read the UID of the' \
    'kube-system namespace) -> check the connection, your credentials and' \
    'your permission to get that namespace, then run the script again'
)

wrong_cluster() {
  fail "wrong cluster (context ${pinned_context:-not set}: $*)" \
    '-> select the right context with kubectl config use-context, then run' \
    'the script again'
}

# identify_cluster [UID]: print the cluster's UID if the plan is for this
# cluster. If the plan has no UID, a server must report one of the plan's Raft
# cluster IDs. The operator's UID decides only if those IDs cannot.
identify_cluster() (
  found=$(require_uid) || exit
  [ "${1:-$found}" = "$found" ] || wrong_cluster "the UID is $found, not $1"
  # ovnswap lab sets this variable, so that any script can be practiced there.
  case $found in "$plan_uid" | "$OVNSWAP_LAB_UID") echo "$found"; exit ;; esac
  [ -z "$plan_uid" ] || wrong_cluster "the UID is $found, not $plan_uid"
  id='' cause='the input of the plan has neither a UID nor Raft cluster IDs'
  if [ -n "$raft_ids" ]; then
    cause='no server reports a Raft cluster ID'
    for id in $(for db in nb sb; do ask "$db"; done |
      awk '/^Cluster ID: [0-9a-f]+ [(]/ { print substr($4, 2, 36) }'); do
      case " $raft_ids " in *" $id "*) echo "$found"; exit ;; esac
      cause="the Raft cluster ID $id is not in the plan"
    done
    [ -z "$id" ] || [ -n "$is_recovery" ] || wrong_cluster "$cause"
  fi
  [ -z "$1" ] || { echo "$found"; exit; }
  fail "cannot verify the cluster ($cause) -> get the UID of the intended" \
    'cluster with kubectl --context NAME get namespace kube-system -o' \
    "'jsonpath={.metadata.uid}', then run: sh $script $next UID"
)

# verify_cluster: fail unless kubectl still reaches the verified cluster.
verify_cluster() (
  [ -n "$verified_uid" ] || fail 'the cluster is not verified (pin_cluster' \
    'failed or was skipped) -> paste the script again from its start'
  found=$(pinned require_uid) || exit
  [ "$found" = "$verified_uid" ] ||
    wrong_cluster "the UID is now $found, not $verified_uid"
)

# restrict_to_cluster COMMAND: print COMMAND with a guard, because the operator
# runs it in a shell whose kubectl may point to another cluster.
restrict_to_cluster() {
  printf 'if [ "$(%s %s)" = %s ]; then %s; else echo wrong cluster; fi\n' \
    'kubectl get namespace kube-system' "-o 'jsonpath={.metadata.uid}'" \
    "'${verified_uid:-unknown}'" "$1"
}
