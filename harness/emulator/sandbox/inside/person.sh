# Simulate an operator who follows a runbook. After a kick, the operator polls the status until the server is gone.
# After an injected fault, the operator stops at the first failed command, unless the runbook handles the failure.
# Without a fault, the operator stops only at a rejected change or a refusal by ovnswap.
trap '[[ ! -s /lab/hurt && ! -s /tmp/rejected ]] || ! grep -q "[1-9]" /tmp/code || builtin exit 1' ERR
: >/tmp/code
# Run a client, and record whether it rejected a change. Exit code 127 means that the lab does not support the command.
run_client() {
  : >/tmp/rejected
  [[ $* =~ $changing_command ]] || { command "$@"; return; }
  command "$@" 2>/tmp/errors
  local code=$?
  cat /tmp/errors >&2
  [[ $code = 0 || $code = 127 || $(tail -n 1 /tmp/errors) =~ $tolerated_error ]] || echo "$code" >/tmp/rejected
  return "$code"
}
helm() {
  run_client helm "$@"
  local code=$?
  echo "$code" >/tmp/code
  return "$code"
}
ovnswap() {
  : >/tmp/rejected
  command ovnswap "$@"
  local code=$?
  [[ $code = 0 || $code = 127 ]] || echo "$code" >/tmp/rejected
  echo "$code" >/tmp/code
  return "$code"
}
# Print the followers in a leader's status that have sent no message for 10 s.
list_unresponsive() {
  grep -q '^Role: leader' "$1" && grep -E '^ +[0-9a-f]{4} \(' "$1" | grep -vE '\(self\)|last msg [0-9]{1,4} ms'
}
# After a fault or on request, an operator who has read both statuses waits up to 120 s for every member, and then stops.
check_members() {
  local attempt
  grep '^Name: OVN_' /tmp/said >>/tmp/inspected || return 0
  [[ -s /lab/hurt || -n ${is_check_requested:-} ]] && grep -q North /tmp/inspected && grep -q South /tmp/inspected || return 0
  for attempt in {1..12}; do
    list_unresponsive /tmp/said | grep -qvwF "${departing_address:-no address}" || return 0
    sleep 10
    command kubectl "$@" >/tmp/said || return 1
  done
  builtin exit 1
}
kubectl() {
  local word words=()
  for word; do # Drop --watch and --follow, because an operator would interrupt the command after reading its output.
    [[ " $* " =~ \ (get|logs)\  && $word =~ ^(-w|--watch|-f|--follow)$ && " $* " != *" -- "* ]] || words+=("$word")
  done
  set -- "${words[@]}"
  run_client kubectl "$@" | tee /tmp/said
  local code=${PIPESTATUS[0]} look
  case "$*" in
    *" kick "* | *cluster/kick*) kicked=${!#} ;;
    *status*)
      for look in {1..60}; do
        grep -q -- "${kicked:-no server}" /tmp/said || break
        sleep 5
        command kubectl "$@" >/tmp/said
        code=$?
      done
      ! grep -q -- "${kicked:-no server}" /tmp/said || [ ! -s /lab/hurt ] || code=1
      [[ -n ${kicked:-} && -z ${is_check_requested:-} ]] || check_members "$@" || code=1
      ;;
  esac
  echo "$code" >/tmp/code
  return "$code"
}
watch() {
  while [[ $1 = -* || $1 =~ ^[0-9]+$ ]]; do shift; done
  eval "$*"
}
# An operator stops if the node with the database files is unreachable.
ssh() {
  command ssh "$@" 2> >(tee /tmp/refused >&2)
  local code=$?
  : >/tmp/rejected
  echo "$code" >/tmp/code
  [ "$code" = 0 ] || { sleep 1 && ! grep -qs 'No route to host' /tmp/refused; } || builtin exit "$code"
  return "$code"
}
# Simulate a shell in a container of the Kube-OVN image, where the database files are in /etc/ovn.
# Report any other use of these programs, except for the download of an image.
container_tool() {
  if [[ ${!#} =~ ^(/usr)?(/bin/)?(ba)?sh$ ]]; then
    cd /etc/ovn || return
  elif [[ " $* " != *" pull "* ]]; then
    command "$@"
  fi
}
docker() { container_tool docker "$@"; }
ctr() { container_tool ctr "$@"; }
runbook_directory=$PWD
exit() { cd "$runbook_directory" || return; }
mkdir -p /etc/ovn "$OVNSWAP_LAB_DIRECTORY"
