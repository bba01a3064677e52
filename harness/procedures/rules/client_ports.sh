# The functions of CLIENT-PORTS. See client_ports.py for the rule.

# blocked_port: print the first connection that fails from one member's pod to a
# client port of another. Clients write only to a leader, so writes would stop
# whenever that member is elected. A check that cannot run is only a warning.
blocked_port() (
  probe='
@PROBE_SCRIPT@
  '
  rows=$(pods) || query_failed "$rows"
  rows=$(echo "$rows" | awk -F'|' '$5 == "True" && $7 == "" { print $1, $3 }')
  remaining=$(echo "$rows" |
    awk -v old=" $old_ips $* " 'index(old, " " $2 " ") == 0')
  targets=$(echo "$remaining" | cut -d ' ' -f 2)
  # If only one member remains, only the old node's pod can test its ports.
  [ "$(echo "$remaining" | grep -c .)" -lt 2 ] || rows=$remaining
  results=$(for pod in $(echo "$rows" | cut -d ' ' -f 1); do
    # shellcheck disable=SC2086 # Split the list into addresses.
    k exec "$pod" -c ovn-central -- sh -c "$probe" sh $targets ||
      echo "from pod $pod: not checked: kubectl exec failed"
  done)
  unknown=$(echo "$results" | grep ': not checked' | head -n 1)
  [ -z "$unknown" ] || say "  warning: CLIENT-PORTS: connection $unknown"
  # A busy server looks blocked too, but does not answer its own pod either.
  results=$(echo "$results" | awk '
    $2 == $4 && $7 == "open" { answers[$4 " " $6] = 1 }
    { lines[NR] = $0; ports[NR] = $4 " " $6 }
    END { for (i = 1; i <= NR; i++) if (ports[i] in answers) print lines[i] }')
  # A firewall can block both directions, so report the most frequent target.
  ip=$(echo "$results" | awk '$7 == "blocked:" {
    count[$4]++; if (count[$4] > most) { most = count[$4]; ip = $4 } }
    END { print ip }')
  [ -n "$ip" ] || exit 0
  node=$(pods | awk -F'|' -v ip="$ip" '$3 == ip { print $2; exit }')
  failed=$(echo "$results" | grep -F " to $ip port " | grep ': blocked' |
    head -n 1)
  echo "CLIENT-PORTS: clients cannot connect to $node ($failed) -> in the" \
    'firewalls of both nodes, allow TCP ports 6641 and 6642 from and to all' \
    'cluster nodes, and ports 6643 and 6644 between the members'
)

# check_client_ports [IP...]: fail if a port stays blocked, ignoring the IPs.
check_client_ports() { until_so 9 'the client ports' blocked_port "$@"; }
