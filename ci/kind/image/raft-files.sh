# Read and change Raft database files and their saved headers (.hdr).
#
# The image has only upstream ovsdb-tool. These functions replace the commands that Kube-OVN's build adds: join-cluster
# with --sid, rejoin-cluster and fix-cluster. A file is a sequence of records, as described in ovsdb(5). Each record has
# one line with its length and SHA-1, and one line of JSON.
# shellcheck shell=bash

set_server_id() { # set_server_id FILE SID: the file must be a joining file, which has only one record
  local body LC_ALL=C
  body=$(tail -n +2 "$1" | sed "s/\"server_id\":\"[^\"]*\"/\"server_id\":\"$2\"/")
  printf 'OVSDB CLUSTER %d %s\n%s\n' $((${#body} + 1)) "$(printf '%s\n' "$body" | sha1sum | cut -d' ' -f1)" "$body" >"$1.new"
  mv -f "$1.new" "$1"
}

# Print a saved header. Kube-OVN's start script searches it for the same JSON keys.
format_header() { # format_header NAME CID SID
  printf '{\n  "cluster_id": "%s",\n  "name": "%s",\n  "server_id": "%s"\n}\n' "$2" "$1" "$3"
}

read_header_field() { sed -n "s/^ *\"$2\": \"\(.*\)\",*\$/\1/p" "$1"; } # read_header_field HEADER KEY

# Print the size in bytes of the complete records at the start of a file. tr is needed because some awks skip zero bytes.
measure_complete_records() { # measure_complete_records FILE
  tr '\0' '\n' <"$1" | LC_ALL=C awk -v size="$(stat -c %s "$1")" '
    NR % 2 == 1 && !/^OVSDB CLUSTER [0-9]+ [0-9a-f]+$/ { exit }
    NR % 2 == 1 { body = $3; record = length($0) + 1 + body; next }
    length($0) + 1 != body || total + record > size { exit }
    { total += record }
    END { printf "%d\n", total }'
}

# Succeed if a file consists of a consistent log followed by zeros. The file is not changed.
has_zero_tail() { # has_zero_tail FILE
  local size copy status=0
  size=$(measure_complete_records "$1")
  [ "$size" -gt 0 ] && [ "$size" -lt "$(stat -c %s "$1")" ] || return 1
  [ "$(tail -c +$((size + 1)) "$1" | tr -d '\0' | wc -c)" = 0 ] || return 1
  copy=$(mktemp)
  head -c "$size" "$1" >"$copy"
  ovsdb-tool check-cluster "$copy" >/dev/null 2>&1 || status=1
  rm -f "$copy"
  return $status
}

# Remove the bytes after the last complete record, and succeed if the file is then consistent. Unlike Kube-OVN's
# fix-cluster, this does not remove a complete record that has a wrong checksum or contradicts the log.
remove_unreadable_end() { # remove_unreadable_end FILE
  local size
  size=$(measure_complete_records "$1")
  [ "$size" -gt 0 ] && [ "$size" -lt "$(stat -c %s "$1")" ] || return 1
  truncate -s "$size" "$1" && ovsdb-tool check-cluster "$1" >/dev/null 2>&1
}
