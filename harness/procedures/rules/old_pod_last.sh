# The functions of OLD-POD-LAST. See old_pod_last.py for the rule.

# next_pods [NODE]: print the outdated pods. All of them are checked, because
# any pod that becomes NotReady is deleted first. Fail while a new pod is not
# Ready, or while the pod on NODE could be deleted before the others.
next_pods() (
  rows=$(pods) || query_failed "$rows"
  old=$(old_pods) || query_failed "$old"
  starting=$(echo "$rows" | awk -F'|' -v new="$(ips)" \
    '$2 && $7 == "" && $5 != "True" && $8 "" == new "" { print $1; exit }')
  [ -z "$starting" ] || query_failed "pod $starting is not Ready"
  order=$(echo "$old" | awk -F'|' -v last="$1" '
    $2 == last && last != "" { ready = $5; since = $6; is_found = 1; next }
    { others++ }
    $5 == "True" && (oldest == "" || $6 < oldest) { oldest = $6 }
    END {
      if (is_found == 0 || others == 0) exit
      if (ready != "True") print "first"
      else if (oldest != "" && since >= oldest) print "newer"
    }')
  if [ "$order" = first ] || { [ -n "$order" ] && ! has_deletion_cost; }; then
    query_failed "the pod on $1 could be deleted before the others"
  fi
  echo "$old"
)
