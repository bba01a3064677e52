# The functions of SCALE-IN-SURPLUS. See scale_in_surplus.py for the rule.

# scale_in_blocker REPLICAS: print a reason to wait if scaling down would delete
# a Ready pod, or could delete the NotReady pod of a remaining member.
# Kubernetes shrinks the largest ReplicaSet, and deletes unscheduled pods first.
scale_in_blocker() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v n="$1" -v old=" $old_ips " '
    $7 == "" && $5 == "True" && index(old, " " $3 " ") { is_old_ready = 1 }
    $7 == "" { all++; size[$8 "|" $9]++; idle[$8 "|" $9] += $5 != "True" }
    $7 == "" { ready += $5 == "True"; unscheduled += $2 == "" }
    END {
      for (set in size) if (size[set] > most) most = size[set]
      for (set in size) if (size[set] == most && idle[set] < all - n)
        { print "scaling down would delete a Ready pod"; exit }
      if (ready - is_old_ready < n && unscheduled == 0)
        print "too few pods are Ready"
    }'
)
