# Somebody who types a page's commands looks at a status until the server that was kicked is gone.
# After a fault, that person stops at a command that fails, unless the page says what follows then.
trap '[ ! -s /lab/hurt ] || ! grep -q "[1-9]" /tmp/code || builtin exit 1' ERR
: >/tmp/code
kubectl() {
  local word words=()
  for word; do # whoever watches ends that after a look
    [[ " $* " =~ \ (get|logs)\  && $word =~ ^(-w|--watch|-f|--follow)$ && " $* " != *" -- "* ]] || words+=("$word")
  done
  set -- "${words[@]}"
  command kubectl "$@" | tee /tmp/said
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
      ;;
  esac
  echo "$code" >/tmp/code
  return "$code"
}
watch() {
  while [[ $1 = -* || $1 =~ ^[0-9]+$ ]]; do shift; done
  eval "$*"
}
# Nobody types on if the machine that has the files does not answer.
ssh() {
  command ssh "$@" 2> >(tee /tmp/refused >&2)
  local code=$?
  echo "$code" >/tmp/code
  [ "$code" = 0 ] || { sleep 1 && ! grep -qs 'No route to host' /tmp/refused; } || builtin exit "$code"
  return "$code"
}
# A shell in a container of Kube-OVN's image has the same files under another name.
docker() { cd /etc/ovn || return; }
ctr() { docker; }
exit() { cd /script || return; }
mkdir -p /etc/ovn "$OVNSWAP_LAB_DIRECTORY"
