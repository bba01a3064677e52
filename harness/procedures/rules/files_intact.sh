# The functions of FILES-INTACT. See files_intact.py for the rule.

# damaged_file POD nb|sb: fail if ovsdb-tool rejects the file. Kube-OVN would
# replace it with an empty one at the next start, which can lose acknowledged
# writes. A record that is being written appears truncated, so the file must be
# rejected three times. The memory limit protects the servers from the OOM
# killer. If the tool cannot finish, report that with unverified_file.
damaged_file() (
  check='
    free=$(cat /proc/meminfo 2>/dev/null | sed -n "s/^MemAvailable: *//p");
    free=${free% kB};
    g=/sys/fs/cgroup; m=$g/memory/memory;
    max=$(cat $g/memory.max $m.limit_in_bytes 2>/dev/null);
    case $max in "" | max) ;; *)
      used=$(cat $g/memory.current $m.usage_in_bytes 2>/dev/null);
      cache=$(cat $g/memory.stat $m.stat 2>/dev/null | grep ^inactive_file);
      cache=${cache#* }; own=$(((max - used + cache) / 1024));
      [ "$own" -gt "$free" ] 2>/dev/null || free=$own ;;
    esac;
    if [ -n "$free" ]; then
      ulimit -c 0; ulimit -v "$((free > 4 ? free * 3 / 4 : 1))";
    fi 2>/dev/null;
    ovsdb-tool check-cluster "$1" 2>&1 >/dev/null; echo "result: $?"
  '
  damage=': record [0-9]+ |syntax error|End of file|parse error|file format'
  damage="$damage|identify file type|error reading record|Parsing raft"
  damage="$damage|entries only up to|No such file|Input/output error"
  for _ in 1 2 3; do
    output=$(k exec "$1" -c ovn-central -- \
      sh -c "$check" sh "/etc/ovn/ovn$2_db.db" 2>&1)
    output=$(printf '%s' "$output" | tr '\n' ' ')
    error=$(printf '%s\n' "${output% result: *}" | cut -c -300)
    case $output in
      *'result: 0' | *'all logs are empty result: 1') exit 0 ;;
      *'result: 1') echo "$error" | grep -Eq "$damage" && continue ;;
      *'result: '[0-9]*) ;;
      *) query_failed "failed to check the $2 file in pod $1 on" \
        "$(node_of "$1") ($error) -> check that kubectl exec works there" ;;
    esac
    unverified_file "$1" "$2" "$error"
    exit
  done
  schema=OVN_Northbound
  [ "$2" = nb ] || schema=OVN_Southbound
  fix="kubectl exec -n $ns $1 -c ovn-central -- ovn-appctl"
  fix="$fix -t /var/run/ovn/ovn$2_db.ctl ovsdb-server/compact $schema"
  give_up "the $2 file in pod $1 is damaged ($error) -> do not restart the" \
    "pod, and make the server rewrite its file: $(restrict_to_cluster "$fix")"
)

node_of() { pods | awk -F'|' -v pod="$1" '$1 == pod { print $2 }'; }

# unverified_file POD nb|sb ERROR: warn about a check that did not finish. Fail
# instead if $must_verify is set, unless the operator has accepted the risk.
unverified_file() (
  node=$(node_of "$1")
  why="failed to verify the $2 file on $node ($3) -> copy /etc/ovn/ovn$2_db.db"
  why="$why from pod $1 to a machine with enough free memory, and run"
  why="$why ovsdb-tool check-cluster on the copy"
  value=file-not-verified:$node name=OVNSWAP_ACCEPT_FINDING
  if [ -n "$must_verify" ] &&
    ! echo "$OVNSWAP_ACCEPT_FINDING" | grep -qFx "$value"; then
    give_up "REMAINING-FILES: $why. If the copy is intact, run:" \
      "export $name=\"\$(echo \"\$$name\"; echo $value)\""
  fi
  warn "$why"
)

# damaged_files POD...: check both files of each pod.
damaged_files() (
  for pod in "$@"; do
    damaged_file "$pod" nb && damaged_file "$pod" sb || exit
  done
)

# damaged_leader NODE: check the files from which the servers on NODE would
# restart. A repair may have renamed the file of a database that has kicked it.
damaged_leader() (
  pod=$(pod_on "$1") ip=$(address_of "$1")
  for db in nb sb; do
    if states=$(member_states "$db") && [ -n "$ip" ]; then
      echo "$states" | cut -d ' ' -f 1 | grep -Fqx "$ip" || continue
    fi
    damaged_file "$pod" "$db" || exit
  done
)

# damaged_leaders [POD...]: check the leaders that are not in the PODs, if a
# transfer can restart them. A damaged leader is never asked to transfer, so it
# could stay where a new pod does not find it.
damaged_leaders() (
  can_transfer_stop_leader || exit 0
  nb=$(ask nb | read_raft leader) sb=$(ask sb | read_raft leader)
  [ "$sb" != "$nb" ] || sb=''
  for node in $nb $sb; do
    pod=$(pod_on "$node")
    case " $* " in *" $pod "*) continue ;; esac
    damaged_leader "$node" || exit
  done
)

# check_leader_files NODE: fail if NODE runs a leader that cannot transfer its
# leadership, because a restart would find a damaged file.
check_leader_files() (
  can_transfer_stop_leader || exit 0
  for db in nb sb; do
    [ "$(ask "$db" | read_raft leader)" = "$1" ] || continue
    until_so 9 'the file check' damaged_leader "$1"
    exit
  done
)

# damaged_members [IP...]: check the files of all Ready pods that are not at the
# IPs.
damaged_members() (
  rows=$(pods) || query_failed "$rows"
  # shellcheck disable=SC2046 # Split the output into pod names.
  damaged_files $(echo "$rows" | awk -F'|' -v ignored=" $* " \
    '$5 == "True" && $7 == "" && index(ignored, " " $3 " ") == 0 { print $1 }')
)
