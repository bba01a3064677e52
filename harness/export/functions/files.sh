# Rename a node's database files.

# quoted_directory: print the database directory as one shell word, for a
# command that the operator pastes on a node.
quoted_directory() (
  [ -n "$directory" ] || fail 'the database directory is unknown'
  [ "$(printf '%s\n' "$directory" | wc -l)" -eq 1 ] ||
    fail 'the database directory contains a line break'
  printf '%s\n' "$directory" |
    sed "\\|[^A-Za-z0-9_./-]|{ s/'/'\\\\''/g; s/.*/'&'/; }"
)

# can_start_on NODE IP: print a pod on NODE that would re-create the files. Also
# report a rollout that would start a pod there with IP first in NODE_IPS,
# because that pod can bootstrap a second cluster if it has no files.
can_start_on() (
  live=$(live_nodes) || query_failed "$live"
  case $live in *" $1 "*) ;; *) exit 0 ;; esac
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v node="$1" -v ip="$2" \
    '$2 == node && index("," $8 ",", "," ip ",") { print $1 " is still there" }'
  new=$(ips) || query_failed 'error: failed to read NODE_IPS'
  case $new, in "$2",*) ;; *) exit 0 ;; esac
  outdated=$(echo "$rows" | awk -F'|' -v new="$new" '$7 == "" && $8 != new')
  paused=$(central '{.spec.paused}') ||
    query_failed 'error: failed to read ovn-central'
  [ -n "$outdated" ] && [ "$paused" != true ] || exit 0
  names='jsonpath={.items[*].metadata.name}'
  nodes=$(kubectl get node -l "$label" -o "$names" </dev/null) ||
    query_failed 'error: failed to list the nodes'
  case " $nodes " in
    *" $1 "*) echo "$1 has the label and is first in NODE_IPS" ;;
  esac
)

# clear_files NODE IP: ask the operator to rename the database files on NODE.
clear_files() (
  quoted=$(quoted_directory) || exit
  until_so 90 "$2 to leave both databases" still_member "$2" &&
    until_so 90 "the pod on $1 to stop" can_start_on "$1" "$2" || exit
  person "On $1, run:  if [ \"\$(ip addr show to $2)\" ]; \
then cd $quoted && \
for f in ovnnb_db.db ovnnb_db.hdr ovnsb_db.db ovnsb_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done; \
else echo wrong node; fi"
)

# would_found IP nb|sb: without a database file, the first node in NODE_IPS
# bootstraps a second cluster or fails to start, unless another node in that
# list is the leader. If so, transfer leadership, print why and fail.
would_found() (
  rows=$(pods) || query_failed "$rows"
  new=$(ips) && [ -n "$new" ] || query_failed 'error: failed to read NODE_IPS'
  own=$(echo "$rows" | awk -F'|' -v ip="$1" '$3 == ip && $7 == "" { print $8 }')
  for db in nb "$2"; do
    leader=$(ask "$db" | read_raft leader)
    [ -n "$leader" ] || query_failed "$db has no leader"
    at=$(echo "$rows" | awk -F'|' -v n="$leader" '$2 == n { print $3; exit }')
    for list in $new $own; do
      case $list, in "$1",*) ;; *) continue ;; esac
      case ${list#"$1"}, in *",$at,"*) continue ;; esac
      transfer_leadership "$db" "$leader" required
      query_failed "$1 would not find the $db leader $leader in its NODE_IPS"
    done
  done
)

# set_aside nb|sb NODE IP: rename the database files through the pod on NODE. If
# that fails, ask the operator to do it on the node. A member's files are kept.
set_aside() (
  has_recovered "$3" "$1" && exit 0
  until_so 90 "$3 to leave $1" listed "$1" "$3" || exit
  until_so 60 'a leadership transfer' would_found "$3" "$1" || exit
  move="for f in ovn$1_db.db ovn$1_db.hdr; \
do [ ! -e \$f ] || mv \$f \$f.aside-\$(date +%s); done"
  pod=$(still_ready "$2") || fail "$pod"
  [ -n "$pod" ] &&
    k exec "$pod" -c ovn-central -- sh -ec "cd /etc/ovn; $move" && exit 0
  quoted=$(quoted_directory) || exit
  person "On $2, run:  if [ \"\$(ip addr show to $3)\" ]; \
then cd $quoted && $move; else echo wrong node; fi"
)
