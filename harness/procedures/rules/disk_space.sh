# The functions of DISK-SPACE. See disk_space.py for the rule.

# low_disk_space [IP...]: fail if a remaining member, other than those at the
# IPs, has no space for a compaction, unless the operator has accepted that.
# A check that cannot run is a warning.
low_disk_space() (
  check='
@DISK_SPACE_SCRIPT@
  '
  rows=$(pods) || query_failed "$rows"
  rows=$(echo "$rows" | awk -F'|' -v old=" $old_ips $* " '
    $5 == "True" && $7 == "" && index(old, " " $3 " ") == 0 {
      print $1 "|" $2
    }')
  for row in $rows; do
    node=${row#*|} name=OVNSWAP_ACCEPT_FINDING
    value=low-disk-space:$node
    echo "$OVNSWAP_ACCEPT_FINDING" | grep -qFx "$value" && continue
    space=$(k exec "${row%|*}" -c ovn-central -- sh -c "$check") ||
      warn "DISK-SPACE: failed to check the free disk space on $node"
    case $space in low:*)
      give_up "DISK-SPACE: low disk space on $node (${space#low: }) -> free" \
        'some, or accept the risk with:' \
        "export $name=\"\$(echo \"\$$name\"; echo $value)\"" ;;
    esac
  done
)
