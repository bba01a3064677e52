#!/bin/sh
# Describe the OVN database files on this node for ovnswap. Run it as root:   sh node-files.sh [DIRECTORY]
#
# This script is read-only. It prints file names and Raft metadata, but no rows. Add its output to ovnswap's input.

export LC_ALL=C QUOTING_STYLE=literal # The output of ls must not depend on the settings of the user.
directory=${1:-/etc/origin/ovn}
fields=' (server_id|prev_(term|index|servers)|term|index|servers|commit_index): .*| note: "left"| [0-9]{4}-[0-9: -]{14}'

# tool COMMAND FILE: run ovsdb-tool. Most nodes lack it, so fall back to the copy in the ovs-ovn container. Only the
# mount namespace is entered, so the memory that the tool needs does not count against that container's limit.
tool() {
  if command -v ovsdb-tool >/dev/null; then
    ovsdb-tool "$1" "$2"
  elif pid=$(pgrep -o -x ovn-controller); then
    nsenter -t "$pid" -m ovsdb-tool "$1" /dev/stdin <"$2"
  else
    echo 'ovsdb-tool not found and ovn-controller is not running; install ovsdb-tool (part of Open vSwitch)' >&2
    return 127
  fi
}

# inspect FILE: print the cluster ID and the log. Return 3 if only zeros follow the readable records, as they can after
# a power failure. Records contain no zero byte, so the other bytes must then all precede the error.
inspect() {
  tool db-cid "$1" || return
  tool show-log "$1" && return
  code=$?
  [ "$code" = 1 ] || return "$code"
  offset=$(tool show-log "$1" 2>&1 >/dev/null | sed -n 's/.* at offset \([0-9]*\) in header line ""$/\1/p')
  [ -n "$offset" ] && [ "$(tr -d '\000' <"$1" | wc -c)" -eq "$offset" ] && return 3
  return 1
}

# summarize: print the last configuration, entry, commit index, note and date by Raft's rules. An entry replaces those
# from its index on. A gap ends the log, and is reported like an error of ovsdb-tool.
summarize() {
  awk '
    /^ prev_index: / { last = $2 }
    /^ term: / { term = $0 }
    /^ index: / && $2 > last + 1 || /^ commit_index: / && $2 > last { gap = 1; exit }
    /^ index: / { last = $2; entry = term "\n" $0; servers[last] = servers[last - 1] }
    /^ servers: / { servers[last] = $0 }
    /^ commit_index: / { commit = $0 }
    /^ note: / { note = $0 }
    /^ [0-9]/ { date = $0 }
    /^exit / { status = $0 }
    END {
      if (gap) status = "exit 1\nlog: gap in the Raft log: the file lacks entry " (last + 1)
      print servers[last] "\n" entry "\n" commit "\n" note "\n" date "\n" status
    }' | grep .
}

describe() { # Print the file's header and the summary of its log.
  log=$({
    inspect "$1" 2>/dev/null
    printf '\nexit %s\n' "$?"
  } | grep -aoE "^($fields|[0-9a-f-]{36}\$|exit [0-9]+\$)")
  echo "$log" | grep -E '^( server_id| prev_|[0-9a-f-]{36}$)'
  echo "$log" | summarize
  status=$(echo "$log" | tail -n 1)
  [ "$status" = 'exit 0' ] || inspect "$1" 2>&1 >/dev/null | sed 's/^/log: /'
}

# ovsdb-tool loads a whole snapshot into memory. Make it fail instead of triggering the OOM killer.
free=$(cat /proc/meminfo 2>/dev/null | awk '/^MemAvailable:/ { print $2 }')
if [ -n "$free" ]; then
  ulimit -c 0
  ulimit -v "$((free * 3 / 4))" 2>/dev/null
fi

report() {
  echo "hostname: $(hostname)"
  ip addr show | grep -oE 'inet6? [0-9a-f.:]+'
  echo "directory: $directory"
  if names=$(ls "$directory/" 2>&1); then
    for name in $(echo "$names" | grep -E '^ovn[ns]b_db[A-Za-z0-9._-]*$'); do
      echo "== $name"
      case $name in ovnnb_db.db* | ovnsb_db.db*) describe "$directory/$name" ;; esac
    done
  else
    echo "$names" | sed 's/^/error: /'
  fi
}

# The checksum reveals lines that were lost or changed. It omits extra spaces and error messages.
output=$(report)
sum=$(printf '%s\n' "$output" | sed '/^log:/d; s/^error:.*/error/; s/  */ /g; s/^ //; s/ $//' |
  sha256sum | grep -oE '^[0-9a-f]{16}')
printf '%s\n' '$ ovnswap-node-files' "$output" "end of node files${sum:+, checksum $sum}"
