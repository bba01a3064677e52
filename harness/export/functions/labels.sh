# Change and verify the node labels.

# labelled NODE...: fail unless exactly these nodes have the label.
labelled() (
  names='jsonpath={.items[*].metadata.name}'
  have=$(kubectl get node -l "$label" -o "$names") ||
    fail 'failed to list the nodes'
  have=$(echo "$have" | tr ' ' '\n' | sort | tr '\n' ' ')
  [ "$have" = "$(printf '%s\n' "$@" | sort | tr '\n' ' ')" ] && exit 0
  say 'Create a new plan, and include the output of this command as input:'
  say "  $(restrict_to_cluster 'kubectl get node -o wide --show-labels')"
  fail "the nodes with the label $label do not match the plan: $have"
)

# set_label NODE EXPECTED...: add the label, then verify the labeled nodes.
set_label() { edit_label "$label" "$@"; }

# take_label NODE EXPECTED...: remove the label, then verify the labeled nodes.
take_label() (
  case $looked_up$label in yes*kubernetes.io/* | yes*k8s.io/*)
    fail "the platform restores $label: see ovnswap explain platform-label" ;;
  esac
  edit_label "${label%%=*}-" "$@"
)

edit_label() (
  case $label in *,*)
    fail "ovn-central selects nodes by more than one label: $label" ;;
  esac
  edit=$1 node=$2
  shift 2
  require_own_run || exit
  kubectl label --overwrite node "$node" "$edit" && labelled "$@"
)
