# Back up a database.

# back_up nb|sb [NODE]: save a backup from NODE (default: the leader) in the
# current directory. The server provides the rows only if there are few of them,
# because it is blocked while it replies. Otherwise the pod converts the file by
# Raft's rules. It then loads the copy with an invalid last record, which
# ovsdb-tool reports only if it has accepted all others. If memory is short, the
# member's file is saved instead.
# The chmod is needed because Kube-OVN removes the execute permission from
# directories in /etc/ovn when a pod starts.
back_up() (
  umask 077
  node=${2:-$(ask "$1" | read_raft leader)}
  [ -n "$node" ] || fail "$1 has no leader"
  file=ovn$1_db.$node.$(date +%Y%m%d-%H%M%S).backup
  copy='
@PRINT_BACKUP@
  '
  schema=OVN_Northbound
  [ "$1" = nb ] || schema=OVN_Southbound
  k exec "$(pod_on "$node")" -c ovn-central -- \
    sh -c "$copy" sh "$1" "$schema" >"$file" && [ -s "$file" ] &&
    say "  $file" && exit 0
  fail "the backup failed, and $file is incomplete"
)

# is_down nb|sb NODE: succeed if the server on NODE is known to be down. A query
# that fails for another reason, such as a denied exec, does not prove that.
is_down() (
  rows=$(pods stopped) || exit 1
  pod=$(echo "$rows" |
    awk -F'|' -v node="$2" '$2 == node && $7 == "" { print $1; exit }')
  [ -n "$pod" ] || exit 0
  db=OVN_Northbound
  [ "$1" = nb ] || db=OVN_Southbound
  down=$(stop_pattern)
  k exec "$pod" -c ovn-central -- ovn-appctl \
    -t "/var/run/ovn/ovn$1_db.ctl" cluster/status "$db" 2>&1 | grep -Eiq "$down"
)

# back_up_unless_down nb|sb NODE: save a backup, but skip it if the server is
# down or exits during the copy. The server may be in a crash loop that only
# this plan can end, and the plan keeps the server's file.
back_up_unless_down() {
  if ! is_down "$1" "$2"; then
    back_up "$1" "$2" && return 0
    is_down "$1" "$2" || return 1
  fi
  say "  skipped the backup, because the $1 server on $2 is down"
}
