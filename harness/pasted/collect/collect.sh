#!/bin/sh
# Save the state of a Kube-OVN cluster for ovnswap, using kubectl:   sh collect.sh >cluster.txt
#
#   -n NAMESPACE     the namespace of Kube-OVN (default: detect it)
#   --context NAME   the kubeconfig context (default: the current context)
#   --redact         replace names and IP addresses with consistent placeholders
#
# This script is read-only. It does not read Secrets or private keys, and saves only the object fields listed below.

namespace=
context=
redact=
patience=40 # The timeout for querying one pod, in seconds.
LC_ALL=C # Sort names in byte order, like Kubernetes.
export LC_ALL

usage() {
  sed -n '2,/^$/s/^# \{0,1\}//p' "$0"
  exit "$1"
}

while [ $# -gt 0 ]; do
  case $1 in
    -n | --namespace | --context)
      [ $# -gt 1 ] || usage 2 >&2
      case $1 in --context) context=$2 ;; *) namespace=$2 ;; esac
      shift 2
      ;;
    --redact) redact=yes && shift ;;
    -h | --help) usage 0 ;;
    *) usage 2 >&2 ;;
  esac
done

say() { printf 'collect: %s\n' "$*" >&2; }

kube() { kubectl ${context:+--context="$context"} --request-timeout=60s "$@"; }

# ask LABEL COMMAND...: run the command. If it fails, write LABEL and the error to both the file and stderr.
ask() {
  typed=$1
  shift
  { complaint=$("$@" 2>&1 >&3 3>&-) && code=0 || code=$?; } 3>&1
  [ "$code" = 0 ] && return
  # A kubelet error quotes the exec URL, whose query has the whole script. The cause follows it.
  complaint=$(printf '%s\n' "$complaint" | sed 's/?command=[^"]*"/"/' | cut -c 1-300)
  printf '$ %s\n' "$typed"
  printf '%s\n' "$complaint" | sed 's/^error: //; s/^/error: /'
  say "command failed: $typed"
  printf '%s\n' "$complaint" | sed 's/^/  /' >&2
  return "$code"
}

# within SECONDS ARGUMENT...: run kubectl with a timeout. macOS does not have the timeout command.
within() {
  seconds=$1
  shift
  { exec kubectl ${context:+--context="$context"} "$@"; } &
  child=$!
  (
    sleep "$seconds" >/dev/null 2>&1 &
    trap 'kill $! 2>/dev/null' TERM
    wait $! && kill "$child" && echo "no answer within $seconds s" >&2
  ) >/dev/null &
  guard=$!
  trap 'kill $child $guard 2>/dev/null; exit 130' INT TERM HUP
  wait "$child" 2>/dev/null # Some shells would print "Terminated".
  code=$?
  kill "$guard" 2>/dev/null
  wait "$guard" 2>/dev/null
  trap - INT TERM HUP
  return "$code"
}

versions() { found=$(kube version -o json) && printf '%s\n' "$found" | tr -d ' \n' && echo; }

# POD_IP marks a file in which OVN_VERSION_COMPATIBILITY would appear if it were defined.
named=$(printf ' "%s"' NODE_IPS OVN_DB_IPS ENABLE_SSL OVN_CENTRAL_MODE DB_CLUSTER_ADDR DYNAMIC_PEERS \
  OVN_VERSION_COMPATIBILITY POD_IP \
  Ready MemoryPressure DiskPressure PIDPressure NetworkUnavailable Progressing InternalIP)

# get "KEY KEY..." ARGUMENT...: print objects as JSON, one per line, with only the given keys. Variables and conditions
# are limited to those in $named, and workloads to ovn-central, its monitor and its clients. In kubectl 1.20 and older,
# a template cannot have a line break inside braces.
get() {
  # shellcheck disable=SC2086 # Word splitting is intended.
  keys=$(printf ' "%s"' $1)
  shift
  typed='kubectl get'
  for word; do case $word in *' '*) typed="$typed '$word'" ;; *) typed="$typed $word" ;; esac; done
  printf '$ %s -o json\n' "$typed"
  ask "$typed" kube get "$@" -o go-template='
{{- define "json"}}{{$type := printf "%.3T" .}}{{$comma := ""}}
{{- if eq $type "map"}}{{"{"}}{{range $key, $value := .}}{{if eq $key'"$keys"'}}{{$comma}}"{{$key}}":
    {{- if eq $key "env" "conditions" "addresses"}}{{template "named" $value}}
    {{- else if eq $key "nodeSelector"}}{{template "whole" $value}}
    {{- else if eq $key "taints" "tolerations"}}{{template "taints" $value}}
    {{- else if eq $key "argocd.argoproj.io/tracking-id"}}""
    {{- else}}{{template "json" $value}}{{end}}
    {{- $comma = ","}}{{end}}{{end}}{{"}"}}
{{- else if eq $type "[]i"}}[{{range .}}{{$comma}}{{template "json" .}}{{$comma = ","}}{{end}}]
{{- else if eq $type "str"}}{{printf "%q" .}}
{{- else}}{{.}}{{end}}{{end}}

{{- define "whole"}}{{$comma := ""}}{{"{"}}{{range $key, $value := .}}{{$comma}}"{{$key}}":"{{$value}}"{{$comma = ","}}{{end}}{{"}"}}{{end}}

{{- define "taints"}}{{$comma := ""}}[{{range .}}{{$comma}}{"key":"{{or .key ""}}","operator":"{{or .operator ""}}","effect":"{{or .effect ""}}"}{{$comma = ","}}{{end}}]{{end}}

{{- define "named"}}{{$comma := ""}}[{{range .}}{{if eq (or .name .type)'"$named"'}}{{$comma}}{{template "json" .}}{{$comma = ","}}{{end}}{{end}}]{{end}}

{{- $comma := ""}}{"kind":"List","items":[{{range .items}}
{{- $ours := not .spec.template}}{{if eq .metadata.name "ovn-central" "kube-ovn-monitor"}}{{$ours = true}}{{end}}
{{- with .spec.template}}{{range .spec.containers}}{{range .env}}{{if eq .name "OVN_DB_IPS"}}{{$ours = true}}{{end}}{{end}}{{end}}{{end}}
{{- if $ours}}{{$comma}}
{{template "json" .}}{{$comma = ","}}{{end}}{{end}}
]}
'
}

# This script runs in each ovn-central pod. $1 is the kubectl exec prefix to show before each command. $2 lists the pods
# that have already responded, so that only one pod reports the checksums of the scripts in its image.
inside='
ctl=ovs-appctl
command -v ovn-appctl >/dev/null && ctl=ovn-appctl
lead=$1
run() { echo "$ $lead $*"; "$@" 2>&1; }
file_cid() {
  key="\"cluster_id\":\"[0-9a-f-]{36}";
  head -c 4096 "$1" | grep -aoE "$key" && return;
  length=$(head -c 80 "$1" | sed -n "1s/^OVSDB CLUSTER \([0-9]*\) .*/\1/p");
  [ "${length:-0}" -gt 4000 ] && tail -c "+$((length - 4000))" "$1" | head -c 4096 | grep -aoE "$key";
} 2>/dev/null;
has_other_cid() {
  stored=$(file_cid "$1") || return;
  case $2 in *"${stored##*[!0-9a-f-]}"*) return 1 ;; esac;
  served=$("$3" -T 5 -t "$4" cluster/cid "$5" 2>/dev/null) || return;
  case $stored in *"$served") return 1 ;; esac;
  [ "$(file_cid "$1")" = "$stored" ];
};
for name in nb:OVN_Northbound sb:OVN_Southbound; do
  socket=/var/run/ovn/ovn${name%%:*}_db.ctl file=/etc/ovn/ovn${name%%:*}_db.db
  run $ctl -T 10 -t "$socket" cluster/status "${name#*:}"
  state=$(run $ctl -T 10 -t "$socket" ovsdb-server/get-db-storage-status "${name#*:}")
  case $state in # The file may have been replaced while the server was running.
    *"status: ok")
      ! ovsdb-tool db-is-standalone "$file" 2>/dev/null || state="${state%ok}$file is standalone"
      ! has_other_cid "$file" "" $ctl "$socket" "${name#*:}" || state="${state%ok}$file belongs to another cluster" ;;
  esac
  echo "$state"
done
found=$(run ovn-nbctl --no-leader-only --timeout=5 --if-exists get NB_Global . options:northd_probe_interval) && echo "$found"
run ls -lnA /etc/ovn || echo "ls: failed with exit code $?"
run df -B 1K --output=avail /etc/ovn | grep -E "^[$] |^ *[0-9]+$"
[ -n "$2" ] || run sha256sum /kube-ovn/start-db.sh /kube-ovn/ovn-healthcheck.sh /kube-ovn/ovn-db-check.py \
  /kube-ovn/ovn-db-mode.sh /kube-ovn/ovn-db-ssl-options.sh
run ovsdb-server --version
for name in nb sb; do # Each kind of line is selected separately, so that frequent ones cannot displace the others.
  file=/var/log/ovn/ovsdb-server-$name.log
  found=$(for kind in "[|]WARN[|]" "[|](ERR|EMER)[|]" "[|](raft|ovsdb_log|ovsdb_file|lockfile)[^|]*[|]WARN[|]" \
    "[|]WARN[|](SSL_connect|.*(Too many open files|Unreasonably long))"; do
    tail -n 1000 "$file" 2>/dev/null | grep -E "$kind" | tail -n 40
  done | sort -u | cut -c 1-400 | sed "s/^/log: /")
  [ -z "$found" ] || printf "%s\n" "$ $lead tail -n 1000 $file" "$found"
done
if [ "${ENABLE_SSL:-false}" != false ]; then # The chain is verified for the present, and for one hour later.
  cert=/var/run/tls/cert bundle=/var/run/tls/cacert
  run openssl x509 -noout -enddate -in $cert
  for time in "" "-attime $(($(date +%s) + 3600))"; do
    run openssl verify $time -CAfile $bundle -untrusted $cert $cert | grep -E "^[$] |: OK$|depth lookup"
  done
  run sha256sum $bundle
fi
true
'

# This script checks the file of the database $2, because a running server does not notice damage until it restarts.
# ovsdb-tool may use three quarters of the free memory, so that it fails instead of triggering the OOM killer. A record
# that is being written looks truncated, so a rejected file is checked again. Quoted file content is not printed.
verify='
free=$(cat /proc/meminfo 2>/dev/null | awk "/^MemAvailable:/ { print \$2 }")
group=/sys/fs/cgroup
max=$(cat $group/memory.max $group/memory/memory.limit_in_bytes 2>/dev/null)
case $max in
  "" | *[!0-9]*) ;;
  *)
    used=$(cat $group/memory.current $group/memory/memory.usage_in_bytes 2>/dev/null)
    cache=$(cat $group/memory.stat $group/memory/memory.stat 2>/dev/null | awk "/^inactive_file/ { print \$2 }")
    own=$(((max - used + cache) / 1024))
    [ "$own" -gt "$free" ] 2>/dev/null || free=$own
    ;;
esac
for attempt in 1 2 3; do
  error=$({
    [ -z "$free" ] || { ulimit -c 0; ulimit -v "$((free > 4 ? free * 3 / 4 : 1))"; } 2>/dev/null
    ovsdb-tool check-cluster "/etc/ovn/ovn$2_db.db" >/dev/null
  } 2>&1)
  code=$?
  [ "$code" = 1 ] || break
done
# Only the releases that start from a file that ends in zeros have this program, which accepts exactly those files.
if [ "$code" = 1 ] && [ -f /kube-ovn/ovn-db-check.py ] && (
  [ -z "$free" ] || { ulimit -c 0; ulimit -v "$((free > 4 ? free * 3 / 4 : 1))"; }
  python3 /kube-ovn/ovn-db-check.py "/etc/ovn/ovn$2_db.db"
) >/dev/null 2>&1; then code=0; fi
echo "$ $1"
[ "$code" = 0 ] || echo "${error:-ovsdb-tool: failed with status $code}" | sed "s/syntax \".*\": //" | cut -c 1-300
'

# This script connects to the client ports of each address in its arguments, with the TLS settings of the servers. A port
# counts as blocked only if the same command works at the pod's own address.
probe='
scheme=tcp; tls=;
if [ "${ENABLE_SSL:-false}" != false ]; then
  scheme=ssl;
  tls="-p /var/run/tls/key -c /var/run/tls/cert -C /var/run/tls/cacert";
fi;
connect() {
  for seconds in 2 8; do
    client="ovsdb-client --timeout=$seconds $tls";
    error=$($client list-dbs "$scheme:[$1]:$port" 2>&1 >/dev/null) &&
      return;
    [ $? = 142 ] && error="timed out" || sleep 1;
  done 2>/dev/null;
  false;
};
for ip in "$@"; do
  for port in ${NB_PORT:-6641} ${SB_PORT:-6642}; do
    state=open;
    if ! connect "$ip"; then
      cause=$(echo "$error" | tail -n 1 | cut -c -200);
      state="not checked: $cause";
      [ "$ip" != "$POD_IP" ] && connect "$POD_IP" &&
        state="blocked: $cause";
    fi;
    echo "from $POD_IP to $ip port $port: $state";
  done;
done
'

# logs POD CONTAINER [--previous]: print the end of a log. The prefix keeps its lines from being read as commands.
logs() {
  typed="kubectl -n $namespace logs $1 -c $2 --tail=40${3:+ $3}"
  printf '$ %s\n' "$typed"
  within "$patience" -n "$namespace" logs "$1" -c "$2" --tail=40 ${3:+"$3"} 2>&1 | cut -c 1-400 | sed 's/^/log: /'
}

# messages POD: print why Kubernetes has not started or has stopped a pod. This free text is kept out of the JSON.
messages() {
  text=$(kube -n "$namespace" get pod --field-selector "metadata.name=$1" -o go-template='{{range .items}}
{{with .status.message}}{{.}}{{end}}
{{range .status.conditions}}{{if eq .type "PodScheduled"}}{{with .message}}not scheduled: {{.}}{{end}}{{end}}{{end}}
{{range .status.containerStatuses}}
{{with .state.waiting}}{{if eq (or .reason "") "CrashLoopBackOff"}}{{else}}{{with .message}}{{.}}{{end}}{{end}}{{end}}
{{with .state.terminated}}{{with .message}}{{.}}{{end}}{{end}}
{{with .lastState.terminated}}{{with .message}}{{.}}{{end}}{{end}}
{{end}}{{end}}' 2>/dev/null | grep . | tail -n 10 | cut -c 1-400 | sed 's/^/log: /')
  [ -z "$text" ] || printf '%s\n' "$ kubectl -n $namespace get pod $1 -o go-template=MESSAGES" "$text"
}

# -- Redaction -------------------------------------------------------------------------------------------------------

# These well-known names do not identify a cluster, so they are not redacted.
known='kube-system kube-ovn cozy-kubeovn default ovn-central ovn kube-ovn-controller ovs-ovn ovs-ovn-dpdk ovs
ovn-ic-controller openvswitch hostpath-init master node worker server control-plane leader cluster member self kubectl true false
linux Helm app.kubernetes.io/instance argocd.argoproj.io/instance argocd.argoproj.io/tracking-id
helm.toolkit.fluxcd.io/name kustomize.toolkit.fluxcd.io/name CriticalAddonsOnly node.kubernetes.io/unschedulable
node.kubernetes.io/not-ready node.kubernetes.io/unreachable kube-ovn-monitor kube-ovn/role node-role.kubernetes.io/control-plane node-role.kubernetes.io/master kubernetes.io/os
kubernetes.io/arch app app.kubernetes.io/managed-by app.kubernetes.io/part-of pod-template-hash controller-revision-hash
ovn-nb-leader ovn-sb-leader etc origin var lib run log data opt
hostpath-init host-run-ovn host-config-ovn host-log-ovn helm.sh/chart usr local sbin tls single True False TRUE FALSE
NODE_IPS OVN_DB_IPS ENABLE_SSL OVN_CENTRAL_MODE DB_CLUSTER_ADDR DYNAMIC_PEERS OVN_VERSION_COMPATIBILITY POD_IP'

# Each name always gets the same placeholder, and placeholders sort like the originals. Every string in an object counts
# as a name, except in the fields that hold versions, times and states. Any other line is kept only if it has a known
# format, and is otherwise reduced to known phrases. Unexpected text is therefore removed, instead of being published.
redaction='
function note(name, kind) {
  if (name ~ / /) note_parts(name)
  else if (name != "" && !(name in stays) && !(name in kinds) && (kind ~ /[46]/ || name !~ /^[0-9.:]+$/)) kinds[name] = kind
}
function note_parts(text,  parts, n) { # Record the names in a path or a list.
  for (n = split(text, parts, /[][\/, ]/); n; n--) note(parts[n], "name")
}
function find(line, pattern, kind,  one) {
  while (match(line, pattern)) {
    one = substr(line, RSTART, RLENGTH)
    line = substr(line, RSTART + RLENGTH)
    if (one !~ /^(127|0\.0\.0\.0$|::1?$)/ && (kind == 4 || one ~ /::/ || gsub(/:/, ":", one) == 7)) note(one, kind)
  }
}
function order(name, kind,  parts, n, i, gap, key) { # Return a sort key. Addresses sort numerically.
  if (kind == 4) { split(name, parts, "."); return sprintf("%03d%03d%03d%03d", parts[1], parts[2], parts[3], parts[4]) }
  if (kind != 6) return name
  n = split(name, parts, ":")
  for (i = 1; i <= n; i++)
    if (parts[i] != "" || i == 1 || i == n) key = key substr("000" parts[i], length(parts[i]))
    else for (gap = n; gap <= 8; gap++) key = key "0000"
  return key
}
function sort(list, n,  gap, i, j, one) {
  for (gap = int(n / 2); gap; gap = int(gap / 2))
    for (i = gap + 1; i <= n; i++) {
      one = list[i]
      for (j = i - gap; j > 0 && list[j] > one; j -= gap) list[j + gap] = list[j]
      list[j + gap] = one
    }
}
function rename(kind, form,  name, list, n, i, parts) {
  for (name in kinds) if (kinds[name] == kind) list[++n] = order(name, kind) " " name
  sort(list, n)
  if (kind ~ /[a-z]/) form = form "%0" length(n "") "d"
  for (i = 1; i <= n; i++) {
    split(list[i], parts, " ")
    others[parts[2]] = kind == 4 ? sprintf(form, int(i / 256), i % 256) : sprintf(form, i)
  }
}
function swap(text,  whole, out, n) { # Replace the longest known names that start and end at word boundaries.
  whole = text
  if (whole in swapped) return swapped[whole]
  while (text != "") {
    for (n = length(text); n > 0; n--)
      if ((n == length(text) || substr(text, n + 1, 1) !~ /[A-Za-z0-9_]/) && substr(text, 1, n) in others) break
    if (n) out = out others[substr(text, 1, n)]
    else {
      n = match(text, /[^A-Za-z0-9_]/) ? RSTART : length(text)
      out = out substr(text, 1, n)
    }
    text = substr(text, n + 1)
  }
  return swapped[whole] = out
}
function strings(line, renaming,  part, n, i, key, inside, out, one) { # Record or rename the strings in an object.
  n = split(line, part, "\"")
  out = part[1]
  for (i = 2; i < n; i += 2) {
    one = part[i]
    if (part[i - 1] ~ /}/) inside = 0 # "inside" is set within a map whose keys are names.
    if (part[i + 1] ~ /^:/) {
      key = one
      if (inside) if (renaming) one = swap(one); else note(one, "name")
      else if (one ~ /^(labels|nodeSelector)$/) inside = 1
    } else if (key == "image" && !inside) one = "kube-ovn" release(one)
    else if (renaming) one = swap(one)
    else if (key == "nodeName" || (key == "name" && part[4] == "Node")) note(one, "node")
    else if (inside) { if (key !~ /^(pod-template|controller-revision)-hash$/ && one !~ /^kube-ovn-v2-v?[0-9.]+$/) note(one, "name") }
    else if (key == "name" && part[4] == "Pod" && part[i + 2] == "namespace") pods[one]
    else if (key ~ /[Pp]ath(Expr)?$|^value$/) note_parts(one)
    else if (key !~ impersonal) note(one, "name")
    out = out "\"" one "\"" part[i + 1]
  }
  return out
}
function release(image) {
  sub(/.*\//, "", image)
  return match(image, /:v[0-9]+\.[0-9]+\.[0-9]+/) ? substr(image, RSTART, RLENGTH) : ""
}
function has_known_prefix(name) { # The name of a pod normally starts with the name of its workload.
  while (sub(/-[^-]*$/, "", name)) if (name in stays || name in kinds) return 1
  return 0
}
function file_name(name,  stem, suffix) { # An operator may have chosen the suffix of a copy.
  if (!match(name, /^[.]?ovn[ns]b(_db|_local_config)?([.](db|hdr))?/)) return "other"
  stem = substr(name, 1, RLENGTH); suffix = substr(name, RLENGTH + 1)
  if (suffix ~ /^([-._~0-9TZ]|aside|intact|backup|bak|last-copy|init|lock|tmp)*$/) return name
  if (!(suffix in copies)) copies[suffix] = ++copy_count
  return stem (match(suffix, /^[.](aside|backup|last-copy)-/) ? substr(suffix, 1, RLENGTH) : ".") copies[suffix]
}
function version(key,  rest) {
  if (!match($0, "\"" key "\":[{][^}]*\"gitVersion\":\"v[0-9.]+")) return ""
  rest = substr($0, RSTART, RLENGTH)
  sub(/.*"/, "", rest)
  return "\"" key "\":{\"gitVersion\":\"" rest "\"}"
}
function mask(text) { # Keep only the punctuation around the text.
  sub(/[^ :()"](.*[^ :()"])?/, "(redacted)", text)
  return text
}
function reduce(text,  out) { # Keep only the known phrases.
  while (match(text, phrases)) {
    out = out mask(substr(text, 1, RSTART - 1)) substr(text, RSTART, RLENGTH)
    text = substr(text, RSTART + RLENGTH)
  }
  return out mask(text)
}
BEGIN {
  for (i = split(ENVIRON["known"], word, /[ \n]+/); i; i--) stays[word[i]]
  impersonal = "^(kind|type|status|reason|phase|operator|effect|memory|max(Surge|Unavailable)|kubeletVersion|chart-version" \
    "|deletionTimestamp|lastTransitionTime|finishedAt|ovnswap/.*|.*/pod-deletion-cost)$"
  id = "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
  ip = "([0-9]+[.][0-9]+[.][0-9]+[.][0-9]+|[0-9a-f]*:[0-9a-f:]*:[0-9a-f]*)"
  time = "[0-9]+-[0-9]+-[0-9]+T[0-9:.]+Z"
  host = "(tcp|ssl):[[]?[-A-Za-z0-9.]+]?:[0-9]+"
  script = "/kube-ovn/(start-db[.]sh|ovn-healthcheck[.]sh|ovn-db-check[.]py|ovn-db-mode[.]sh|ovn-db-ssl-options[.]sh)"
  script_line = "^([0-9a-f]+ +" script "|sha256sum: (can.t open )?.?" script ".?: No such file or directory)$"
  formats = "^(# ovnswap cluster file, version 1(, with end marker)?( [(]ovnswap status FILE[)])?|# end of ovnswap cluster file" \
    "|[]][}]|" time "|status: ok|total [0-9]+|ovsdb-server [(]Open vSwitch[)] [0-9.]+|DPDK [0-9.]+|notAfter=[A-Z][a-z][a-z] [0-9: ]+ GMT" \
    "|/var/run/tls/cert: OK|[0-9a-f]+ +/var/run/tls/cacert|from " ip " to " ip " port [0-9]+: open|inet6? " ip \
    "|end of node files(, checksum ([0-9a-f]+|invalid))?)$"
  token = "([0-9]+|" id "|" id id "-" id "-" id "-" id "-" id id id "|" host "|(tcp|ssl):[[]?" ip "]?:[0-9]+" \
    "|Name|OVN_(North|South)bound|Cluster|Server|ID|Address|Status|Remotes|Adding|Removing|Role|Term|Leader|Vote|Last|Election" \
    "|Log|Entries|Connections|Disconnections|Servers|not|yet|known|cluster|member|joining|leaving|left|failed|disconnected|from" \
    "|the|election|timeout|for|server|at|adding|catchup|caught|up|committing|removing|leader|candidate|follower|self|unknown" \
    "|started|ms|ago|reason|leadership_transfer|won|timer|changing|to|committed|applied|voted|last|msg|exit|note" \
    "|(next_|match_|prev_|commit_)?index|(prev_)?(term|servers)|server_id)"
  separator = "[][ ():,=<>\"-]"
  raft_line = "^" separator "*(" token separator "+)*" token "?$"
  phrases = time "[|][0-9]+[|][a-z_]+[|][A-Z]+[|]|(ov[sn]-appctl|ovn-nbctl|ovsdb-tool|ovsdb-client|ovsdb error|status|ls|sha256sum): " \
    "|/(etc|var/run)/ovn/ovn[ns]b_db[.](db|ctl|pid)|from " ip " to " ip " port [0-9]+: (blocked|not checked): " \
    "|cannot (connect to|read pidfile)|failed to connect to|unknown cluster|\"cluster/status\" is not a valid command" \
    "|server returned an error|Alarm clock|terminating with signal [0-9]+|sha256sum: (command )?not found|(command terminated|failed) with (exit code|status) [0-9]+" \
    "|Defaulted container|Cannot fork|No such file or directory|Permission denied|Connection (refused|reset by peer)|timed out|Protocol error" \
    "|No route to host|Network is unreachable|No space left on device|Disk quota exceeded|Input/output error|virtual memory exhausted" \
    "|record [0-9]+ (truncates log from [0-9]+ to [0-9]+ entries|shows that)?|has not joined the cluster|all logs are empty" \
    "|(syntax|parse|I/O) error|End of file|unexpected file format|cannot identify file type|error reading record|open failed" \
    "|Parsing raft (header|log|entry|record) failed|has log entries only up to index|inconsistent data|is standalone" \
    "|belongs to another cluster|error [0-9]+ at [0-9]+ depth lookup: |certificate (has expired|is not yet valid|signature failure)" \
    "|unable to get (local )?issuer certificate|self.signed certificate"
}
/^error: / {
  why = "error: "
  $0 = why (match($0, /[Ff]orbidden|[Uu]nauthorized|container not found|container (is )?not running|container is in CONTAINER_EXITED|no running task found|no route to host|no such host|:10250: connect: connection refused|refused|time(d )?out|deadline exceeded|certificate|not found|no answer within [0-9]+ s|EOF|exit code [0-9]+/) ? substr($0, RSTART, RLENGTH) : "left out")
}
/^log: / { # Keep only the time, the level, the name of the database and the phrase that gives the cause.
  if ($0 ~ /^log: *$|[|](INFO|DBG)[|]|^log: I[0-9]+ |^log: +[*] .*(running|Starting|Exiting|Waiting)|^log: [+]|^log: [A-Z_]+ is set to|^log: Preserving existing Raft data|: validated Raft prefix through byte |^log: rebuilding OVN_[A-Za-z]+ from raft header |^log: (local|remote) address|^log: [[][{]"uuid"|^log: [0-9a-f.:]+$/) next
  why = match($0, /[0-9-]+T[0-9:.]+Z[|][0-9]+[|][A-Za-z0-9_()]+[|][A-Z]+[|]/) ? substr($0, RSTART, RLENGTH) : ""
  if (match($0, /^log: [WEF][0-9]+ [0-9:.]+ +[0-9]+ [a-z_]+[.]go:[0-9]+[]]/)) why = substr($0, 6, RLENGTH - 5) " "
  if (match($0, /[|](SSL_[a-z]+|ssl:[]0-9a-f.:[]+): /)) why = why substr($0, RSTART + 1, RLENGTH - 1)
  if (match($0, /ovn[ns]b_db[.](db|hdr)/)) why = why substr($0, RSTART, RLENGTH) ": "
  if (!match($0, /No space left on device|Disk quota exceeded|failed to load client certificates|must be configured to use SSL|not in env NODE_IPS|syntax error|is corrupted|database corruption|unexpected file format|cannot identify file type|End of file|Parsing raft header failed|not a clustered database|gap in the Raft log|open failed [(]No such file or directory[)]|cluster ID not yet known|cannot read database identity from|cannot determine the storage model|refusing to replace the database|no consistent live [ns]b quorum|only [0-9]+ of [0-9]+ required [ns]b peers are reachable|cannot rebuild OVN_(North|South)bound from missing raft header or peer addresses|has an invalid cluster or server ID|failed to create a clean|created no database file for|failed to preserve original database|failed to install rebuilt database|does not match live cluster ID|waiting for Raft synchronization|Raft (log )?validation failed|mixed storage models|NODE_IPS contains an empty address|existing Raft data requires its Raft addresses|failed to kick stale duplicate|failed to get sid|failed to get live cluster ID for [A-Za-z_]+|certificate verify failed|alert (unknown ca|(bad|unsupported) certificate|certificate [a-z]+|decrypt error)|certificate expired|Too many open files|Cannot allocate memory|Unreasonably long [0-9]+ms poll interval|fsync failed [(][A-Za-z -]+[)]|misrouted message [(]addressed to /))
    match($0, /Connection (refused|reset by peer|timed out)|Broken pipe|No route to host|Network is unreachable|i.o timeout|connection (dropped|attempt failed|refused|close|abort)|database connection failed|failed to connect to|no response to inactivity probe|unexpected eof while reading|system error [(]Success[)]|ERROR_ZERO_RETURN|(send|receive) error: Protocol|terminating with signal (2|14|15) [(]|Dropped [0-9]+ log messages|failed to query leader info|ignoring (pre-)?vote|completed but not ready to send|not (cluster )?leader|lost leadership|no available northd leader|already part of the cluster|cluster ID not yet known|has not joined the cluster|from ephemeral to persistent|database needs upgrade|previous terminated container|stuck in joining state|failed to stop northd during cleanup/)
  $0 = "log: " why (RSTART ? substr($0, RSTART, RLENGTH) : "(redacted)")
}
{
  if (/^[$] /) {
    has_numbers = /cluster.status|northd_probe_interval| df |ovnswap-node-files/ # Elsewhere, a number could be anything.
    for (i = 2; i < NF && $i != "--"; i++) if ($i == "-n" || $i == "-c") note($(i + 1), "name")
    if ($5 == "exec" || $5 == "logs") pods[$6]
    if ($5 == "get" && $6 == "pod") pods[$7]
    if (match($0, /[(].*[)]/)) note_parts(substr($0, RSTART + 1, RLENGTH - 2))
  } else if (/^hostname: /) { $0 = $1 " " $2; note($2, "node") }
  else if (/^directory: /) note_parts(substr($0, 12))
  else if (/^== /) $0 = "== " file_name($2)
  else if (/^[-dlcbps][-rwxsStT]+[.+]? +[0-9]+ +[^ ]+ +[^ ]+ +[0-9]+ /) {
    date = $6 " " $7 " " $8
    is_dated = date ~ /^[A-Z][a-z][a-z] [0-9]+ [0-9:]+$/
    $0 = $1 " " $2 " 0 0 " $5 " " (is_dated ? date " " file_name($9) : file_name($NF))
  } else if (/^[{]"(client|server)Version":/) {
    client = version("clientVersion"); server = version("serverVersion")
    $0 = "{" client (client != "" && server != "" ? "," : "") server "}"
  } else if (has_numbers && $0 ~ raft_line) {
    for (rest = $0; match(rest, host); rest = substr(rest, RSTART + RLENGTH)) {
      split(substr(rest, RSTART, RLENGTH), word, /[^-A-Za-z0-9.]+/)
      note(word[2], "name")
    }
  } else if (!/^(error|log): |^[{]"kind":/ && $0 !~ formats && $0 !~ script_line) $0 = /^#/ ? "# (redacted)" : reduce($0)
  find($0, "[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+", 4)
  find($0, "[0-9a-f]*:[0-9a-f:]*:[0-9a-f]*", 6)
  if (/^[{]"kind":/ && !/^[{]"kind":"List"/) strings($0)
  line[++count] = $0
}
END {
  for (name in pods) if (!has_known_prefix(name)) unowned[name]
  for (name in unowned) note(name, "name")
  rename("node", "node-"); rename("name", "name-"); rename(4, "198.18.%d.%d"); rename(6, "2001:db8::%x")
  for (i = 1; i <= count; i++) {
    fixed = line[i] ~ /^#/ || line[i] ~ script_line ? 1 : index(line[i], " -c ovn-central -- ") # The commands in a pod contain no names.
    print line[i] ~ /^[{]"kind":/ ? strings(line[i], 1) : fixed ? swap(substr(line[i], 1, fixed - 1)) substr(line[i], fixed) : swap(line[i])
  }
}
'

# where SCOPE...: print the kind and namespace of each ovn-central workload, and any errors.
where() {
  kube get deployment,statefulset "$@" --field-selector metadata.name=ovn-central \
    -o go-template='{{range .items}}{{.kind}} in {{.metadata.namespace}}{{"\n"}}{{end}}' 2>&1
}

names() { printf '%s\n' "$1" | sed -n 's/^[A-Z][A-Za-z]* in \([^ ]*\)$/\1/p' | sort -u; }

collect() { # Print the body of the cluster file.
  trap 'exit 130' INT # bash would continue after Ctrl-C, because the interrupted subshell handles the signal.
  found=$(if [ -n "$namespace" ]; then where -n "$namespace"; else where -A; fi)
  [ -n "$namespace$(names "$found")" ] || case $found in
    *orbidden*) found=$(for one in kube-system kube-ovn cozy-kubeovn; do where -n "$one"; done) ;;
  esac
  # shellcheck disable=SC2046 # Word splitting is intended.
  set -- $(names "$found")
  case $# in
    0)
      [ -z "$found" ] || printf '%s\n' "$found" >&2
      say "ovn-central not found${namespace:+ in namespace $namespace}; specify its namespace with -n NAMESPACE"
      exit 1
      ;;
    1) namespace=$1 ;;
    *)
      say "ovn-central found in several namespaces ($*); select one with -n NAMESPACE"
      exit 1
      ;;
  esac
  kinds=deployment,daemonset
  case $found in *'StatefulSet in '*) kinds=$kinds,statefulset ;; esac

  echo '$ date -u +%Y-%m-%dT%H:%M:%SZ'
  date -u +%Y-%m-%dT%H:%M:%SZ
  echo '$ kubectl version -o json'
  ask 'kubectl version' versions

  common='kind metadata name namespace labels app spec containers initContainers image env value valueFrom status conditions type reason'
  workloads=$(get "$common app.kubernetes.io/managed-by app.kubernetes.io/instance annotations
    argocd.argoproj.io/instance argocd.argoproj.io/tracking-id helm.toolkit.fluxcd.io/name
    meta.helm.sh/release-name meta.helm.sh/release-namespace chart-version helm.sh/chart
    kustomize.toolkit.fluxcd.io/name generation replicas paused minReadySeconds template hostNetwork tolerations
    envFrom persistentVolumeClaim strategy updateStrategy rollingUpdate maxSurge maxUnavailable nodeSelector affinity nodeAffinity
    requiredDuringSchedulingIgnoredDuringExecution nodeSelectorTerms matchExpressions key operator values
    volumeMounts mountPath volumes hostPath path observedGeneration updatedReplicas readyReplicas availableReplicas
    desiredNumberScheduled currentNumberScheduled updatedNumberScheduled numberReady numberAvailable
    ovnswap/temporary-min-ready-seconds ovnswap/previous-progress-deadline-seconds
    ovnswap/previous-min-ready-seconds ovnswap/previous-replicas progressDeadlineSeconds readinessProbe podAntiAffinity
    livenessProbe startupProbe initialDelaySeconds periodSeconds failureThreshold
    ovnswap/previous-election-timer-nb ovnswap/previous-election-timer-sb ovnswap/previous-northd-probe-interval
    ports hostPort ownerReferences controller deletionTimestamp subPath subPathExpr" \
    -n "$namespace" "$kinds")
  printf '%s\n' "$workloads"

  # Save only the node labels that may affect where ovn-central is scheduled.
  placing=$(printf '%s\n' "$workloads" | sed -n 's/.*"nodeSelector":{\([^}]*\)}.*/\1/p' | tr ',' '\n' | cut -d '"' -f 2
    printf '%s\n' "$workloads" | tr '{,' '\n\n' | sed -n 's/^"key":"\([^"]*\)".*/\1/p')
  get "kube-ovn/role node-role.kubernetes.io/control-plane $placing kind metadata name labels spec unschedulable taints
    status conditions type addresses address nodeInfo kubeletVersion" node

  # A pod template has annotations before its labels if `kubectl rollout restart` or a chart has added any.
  apps=$(printf '%s\n' "$workloads" | sed -n \
    's/.*"template":{"metadata":{\("annotations":{[^}]*},\)*"labels":{\([^}]*,\)*"app":"\([^"]*\)".*/\3/p')
  # shellcheck disable=SC2086 # Word splitting is intended.
  apps=$(printf '%s\n' ovn-central kube-ovn-controller ovs $apps | sort -u | tr '\n' ',')
  pods=$(get "$common pod-template-hash controller-revision-hash annotations deletionTimestamp nodeName phase podIP
    ovn-nb-leader ovn-sb-leader controller.kubernetes.io/pod-deletion-cost lastTransitionTime containerStatuses restartCount ready
    initContainerStatuses state running waiting terminated lastState exitCode finishedAt resources limits memory
    app.kubernetes.io/part-of" \
    -n "$namespace" pod -l "app in (${apps%,})")
  printf '%s\n' "$pods"

  responding= addresses=
  for pod in $(printf '%s\n' "$pods" | grep '"app":"ovn-central"' | grep '"phase":"Running"' |
    sed 's/.*},"name":"\([^"]*\)","namespace".*"nodeName":"\([^"]*\)".*/\2 \1/' | sort | cut -d ' ' -f 2); do
    lead="kubectl -n $namespace exec $pod -c ovn-central --"
    ask "$lead sh" within "$patience" -n "$namespace" exec "$pod" -c ovn-central -- sh -c "$inside" sh "$lead" "$responding" ||
      continue
    responding="$responding $pod"
    addresses="$addresses $(printf '%s\n' "$pods" | grep -F "\"name\":\"$pod\"" | sed -n 's/.*"podIP":"\([^"]*\)".*/\1/p')"
    for name in nb sb; do
      typed="$lead ovsdb-tool check-cluster /etc/ovn/ovn${name}_db.db"
      ask "$typed" within 300 -n "$namespace" exec "$pod" -c ovn-central -- sh -c "$verify" sh "$typed" "$name"
    done
  done

  # ovnswap reports a result that is missing here, so a failed exec needs no line in the file.
  for pod in $responding; do
    echo "$ kubectl -n $namespace exec $pod -c ovn-central -- ovsdb-client list-dbs MEMBERS"
    # shellcheck disable=SC2086 # Word splitting is intended.
    within 300 -n "$namespace" exec "$pod" -c ovn-central -- sh -c "$probe" sh $addresses 2>/dev/null ||
      say "failed to check the client ports from $pod"
  done

  failing=$(printf '%s\n' "$pods" | grep '"app":"ovn-central"' | grep '"ready":false')
  name='s/.*},"name":"\([^"]*\)","namespace".*/\1/p'
  # The statuses of the init containers follow those of the other containers.
  restarted=$(printf '%s\n' "$failing" | sed 's/"initContainerStatuses".*//' | grep '"restartCount":[1-9]')
  for pod in $(printf '%s\n' "$restarted" | sed -n "$name"); do logs "$pod" ovn-central --previous; done
  for pod in $(printf '%s\n' "$failing" | sed -n "$name"); do
    container=$(printf '%s\n' "$failing" | grep "\"name\":\"$pod\"" |
      sed -n 's/.*"initContainerStatuses":.*"name":"\([^"]*\)","ready":false.*/\1/p')
    logs "$pod" "${container:-ovn-central}"
  done
  for pod in $(printf '%s\n' "$pods" | grep '"app":"ovn-central"' | sed 's/"initContainerStatuses".*//' |
    grep -v '"ready":true' | sed -n "$name"); do
    messages "$pod"
  done
  echo '# end of ovnswap cluster file'
}

# Print the header immediately, so that a command that reads from a pipe waits for the rest. It announces the
# end marker, without which ovnswap treats the file as truncated.
echo '# ovnswap cluster file, version 1, with end marker (ovnswap status FILE)'
if [ -n "$redact" ]; then
  file=$(collect) || exit
  printf '%s\n' "$file" | known=$known awk "$redaction" || exit
else
  collect || exit
fi
say 'done. To analyze the output, run: ovnswap status FILE'
