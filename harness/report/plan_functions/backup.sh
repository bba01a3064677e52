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
    load() {
      length=$(wc -c <"$1") || return;
      echo "OVSDB JSON 17 03c5d1d426aca0aead4637100a86349e878452ee" >>"$1";
      echo "{\"EndOfFile\":{}}" >>"$1";
      said=$(ovsdb-tool query "$1" "[]" 2>&1) && code=0 || code=$?;
      truncate -s "$length" "$1" || return;
      case $code:$said in
        *"No table named EndOfFile.") return 0 ;;
        0:*) code=1 said="a transaction violates a constraint" ;;
      esac;
      echo "the copy does not load completely: $said" | cut -c -300 >&2;
      return "$code";
    };
    dump() (
      [ "$size" -le 102400 ] || exit;
      if [ -n "$free" ]; then
        [ "$free" -ge "$((40 * size))" ] || exit;
        ulimit -c 0;
        ulimit -v "$((free / 2))";
        ulimit -f "$(($(df --output=avail -B 1K /etc/ovn | tail -n 1)))";
      fi 2>/dev/null;
      socket=unix:/var/run/ovn/ovn$1_db.sock;
      seconds=120; [ "$size" -gt 2048 ] || seconds=5;
      ovsdb-client --timeout=$seconds backup "$socket" "$2" >"$3" && load "$3";
    );
    convert() {
      log=$2.log;
      cat "$1" >"$log" || return;
      end=$(($(wc -l <"$log") / 2 * 2));
      key="\"index\":[0-9]+";
      keys="^[{][^[]*$key|${key}[^]]*\$|\"(prev|commit)_index\":[0-9]+";
      LC_ALL=C grep -naoE "$keys" "$log" >"$2.index" ||
        { echo "cannot read the Raft log in $1" >&2; return 1; };
      edits=$(awk -F : -v end="$end" -v need="${3:-0}" "\$1 > end { exit }
        { i = \$0; sub(/.*index.:/, \"\", i); i += 0 }
        /prev_index/ { last = i; next }
        /commit_index/ { if (i <= last) next; i++ }
        i > last + 1 { need = i; exit }
        i <= last { printf \"%d,%dd;\", at[i] - 1, \$1 - 2 }
        { at[i] = \$1; last = i }
        END { if (last < need) { print last + 1; exit 1 } }" "$2.index") ||
        { echo "gap in the Raft log: $1 lacks entry ${edits##*;}" >&2;
          return 1; };
      sed -i "$edits$((end + 1)),\$d" "$log" || return;
      at=$(LC_ALL=C grep -naE "\"data\":[[][{].*[}],[{]" "$log" |
        cut -d : -f 1 | tail -n 1);
      if [ -n "$at" ]; then
        sed -n "${at}p" "$log" | head -c 1000000 |
          sed "s/^[^[]*.//; s/},{.*/}/" >"$2.schema" &&
          ovsdb-tool create-cluster "$2.rest" "$2.schema" tcp:127.0.0.1:1 &&
          tail -n "+$((at - 1))" "$log" >>"$2.rest" &&
          mv "$2.rest" "$log" || return;
      fi;
      ovsdb-tool cluster-to-standalone "$2" "$2.log" && rm "$log" && load "$2";
    };
    query_server() {
      socket=unix:/var/run/ovn/ovn$1_db.sock columns="connected index";
      ovsdb-client --timeout=120 -f csv dump $socket _Server Database $columns |
        grep -E "^(true|false),[0-9]+$";
    } 2>/dev/null;
    save_file() {
      index=$(query_server "$1" | cut -d , -f 2);
      convert "/etc/ovn/ovn$1_db.db" "$2" "$index" || return;
      echo "OVSDB JSON 35 d9c53f361a31cfd8e175149d3eda814f92361a7b" >>"$2" &&
        echo "{\"_comment\":\"verified by ovnswap\"}" >>"$2";
    };
    cd /etc/ovn || exit;
    file=ovn$1_db.db d=ovnswap-copy;
    size=$(du -k "$file" | cut -f 1);
    if [ "$(df -B 3K --output=avail . | tail -n 1)" -lt "$size" ]; then
      echo "no room for a copy" >&2; exit 1;
    fi;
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
    chmod 700 $d 2>/dev/null; rm -rf $d; mkdir $d;
    if [ "$size" -le 2048 ] && dump "$1" "$2" $d/db; then cat $d/db;
    elif (
      ulimit -c 0;
      [ -z "$free" ] || ulimit -v "$((free * 3 / 4 + 1))" 2>/dev/null;
      save_file "$1" $d/new;
    ); then cat $d/new;
    elif query_server "$1" | grep -q ^false && dump "$1" "$2" $d/db; then
      cat $d/db;
    else
      echo "warning: saving the clustered file, which is not verified;" >&2;
      echo "to verify and convert it, run: ovnswap convert FILE NEW_FILE" >&2;
      cat "$file";
    fi;
    code=$?; rm -rf $d; exit $code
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
  down='container not found|container.*not running|CONTAINER_EXITED'
  down="$down"'|no running task|cannot connect to "'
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
