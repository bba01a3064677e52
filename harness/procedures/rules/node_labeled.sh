# The functions of NODE-LABELED. See node_labeled.py for the rule.

# label_problem: fail if a remaining member's node lacks the label, because its
# next pod could not be scheduled. Also fail if an unrelated node has the label,
# because a member's pod could be scheduled there.
label_problem() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  row='{.metadata.name} {.status.addresses[*].address}{";"}'
  nodes=$(kubectl get node -l "$label" \
    -o "jsonpath={range .items[*]}$row{end}" </dev/null) ||
    query_failed 'error: failed to list the nodes'
  program='
    function is_old(ip) { return index(" " old " ", " " ip " ") }
    function is_listed(ip) { return index("," new ",", "," ip ",") }
    $7 == "" && $5 == "True" { occupied[$2] = 1 }
    $7 == "" && $2 && is_listed($3) && is_old($3) == 0 { remains[$2] = 1 }
    END {
      for (i = split(nodes, items, ";") - 1; i > 0; i--) {
        count = split(items[i], words, " ")
        node = words[1]; has_label[node] = 1; known = node in occupied
        for (k = 2; k <= count; k++)
          known += is_listed(words[k]) + is_old(words[k])
        if (known == 0) extra = node
      }
      for (node in remains) if ((node in has_label) == 0) missing = node
      print missing "|" extra
    }'
  found=$(echo "$rows" |
    awk -F'|' -v new="$new" -v old="$old_ips" -v nodes="$nodes" "$program")
  missing=${found%|*} extra=${found#*|}
  [ -z "$missing" ] || give_up "member $missing no longer has the label" \
    "$label (its next pod could not be scheduled) -> restore the label:" \
    "$(restrict_to_cluster "kubectl label --overwrite node $missing $label")"
  # The platform manages such a label, so other nodes may have it.
  case $label in
    ovn.kubernetes.io/*) ;;
    *kubernetes.io/* | *k8s.io/*) exit 0 ;;
  esac
  [ -z "$extra" ] || give_up "$extra has the label $label, but is not a" \
    "member (a member's pod could be scheduled there) -> remove the label:" \
    "$(restrict_to_cluster "kubectl label node $extra ${label%%=*}-")"
)
