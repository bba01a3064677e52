#!/usr/bin/env bash
# Usage: ci/setup.sh [venv|ovn|tests|libraries]. Every mode creates .venv first, and is quick if nothing has changed.
#   venv       only .venv, with the versions in ci/constraints.txt
#   ovn        (default) also OVS, OVN and bubblewrap; prints the install command and continues if they are missing
#   tests      also every system package for `make test-all`, and promtool; fails if one is missing, unless OVN_ALLOW_SKIPS=1
#   libraries  also .make/libraries, a second environment with the packages in ci/requirements-nightly.txt
# System packages are installed only when running as root.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin # Debian installs ovsdb-server and ip here.

# Each entry is PROGRAM:PACKAGE.
OVN_PROGRAMS=(ovsdb-server:openvswitch-common ovn-nbctl:ovn-common ovn-northd:ovn-central ip:iproute2 iptables:iptables
  bwrap:bubblewrap)
TEST_PROGRAMS=(busybox:busybox-static git:git jq:jq make:make openssl:openssl ps:procps strace:strace
  locale-gen:locales xz:xz-utils)
OVN_UNITS=(ovn-central.service ovn-northd.service ovn-ovsdb-server-nb.service ovn-ovsdb-server-sb.service)
APT=(env DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=120)

say() { printf 'setup: %s\n' "$*" >&2; }
has() { command -v "$1" >/dev/null 2>&1; }
can_install() { [ "$(id -u)" = 0 ] && has apt-get; }

# with_progress LOG PATTERN COMMAND...: print the output lines that match PATTERN, and the end of the log on failure.
with_progress() {
  local log=$1 pattern=$2 line
  shift 2
  mkdir -p .make
  "$@" </dev/null 2>&1 | tee "$log" | while IFS= read -r line; do
    [[ ! $line =~ $pattern ]] || printf '  %s\n' "${BASH_REMATCH[0]}" >&2
  done && return
  tail -n 20 "$log" >&2
  return 1
}

apt_update() { with_progress .make/apt.log '^Fetched .*' "${APT[@]}" update; }

apt_install() {
  apt_update &&
    with_progress .make/apt.log '^(Fetched .*|Setting up [^ ]+)' "${APT[@]}" install -y --no-install-recommends "$@"
}

# Debian's ovn-central package starts OVN immediately and at every boot, which would occupy the ports that the tests
# use. Keep its services off, unless the package was already installed.
install_packages() {
  local status=0
  if [[ " $* " != *" ovn-central "* ]] || ! [ -d /run/systemd/system ]; then
    apt_install "$@"
    return
  fi
  systemctl mask --quiet --runtime "${OVN_UNITS[@]}" 2>/dev/null || return # It warns that the units do not exist yet.
  apt_install "$@" || status=$?
  systemctl unmask --quiet --runtime "${OVN_UNITS[@]}"
  [ $status != 0 ] || systemctl disable --quiet "${OVN_UNITS[@]}"
  return $status
}

# ensure_programs PROGRAM:PACKAGE...: install the packages of the missing programs, or print the command and fail.
ensure_programs() {
  local entry packages=()
  for entry in "$@"; do
    has "${entry%:*}" || packages+=("${entry#*:}")
  done
  [ ${#packages[@]} -gt 0 ] || return 0
  if can_install; then
    say "installing ${packages[*]}"
    install_packages "${packages[@]}" && return
  fi
  say "system packages are missing (\`make test\` and \`make scenarios\` do not need them) -> run"
  echo "  sudo apt-get install -y --no-install-recommends ${packages[*]}" >&2
  return 1
}

# Extract promtool to .make/bin instead of installing its package, which would start a Prometheus server. Debian 12 ships
# it in the package prometheus. Releases that have a separate promtool package use that one.
ensure_promtool() {
  local directory=.make/promtool package=prometheus status=0
  if has promtool || [ -x .make/bin/promtool ]; then return; fi
  if has apt-get; then
    say "extracting promtool to .make/bin"
    ! can_install || apt_update || true
    ! apt-cache show promtool 2>/dev/null | grep '^Filename:' >/dev/null || package=promtool
    rm -rf $directory
    mkdir -p $directory .make/bin
    with_progress .make/apt.log '^Fetched .*' env -C $directory apt-get -q download $package &&
      dpkg-deb --fsys-tarfile $directory/*.deb | tar -x -C $directory ./usr/bin/promtool &&
      mv $directory/usr/bin/promtool .make/bin/ || status=$?
    rm -rf $directory
    [ $status != 0 ] || return 0
  fi
  say "promtool not found (\`make test\` does not need it) -> run sudo apt-get update and retry, or add promtool to PATH"
  return 1
}

ensure_test_programs() {
  local programs=("${OVN_PROGRAMS[@]}" "${TEST_PROGRAMS[@]}")
  has chromium-browser || has google-chrome || programs+=(chromium:chromium)
  has micromamba || programs+=(kubectl:kubernetes-client) # With micromamba, ci/kubernetes.sh provides a newer kubectl.
  ensure_programs "${programs[@]}" || [ "${OVN_ALLOW_SKIPS:-}" = 1 ]
  ensure_promtool || [ "${OVN_ALLOW_SKIPS:-}" = 1 ]
}

# Print the path of a Python 3.15 or newer that can create a venv.
find_python() {
  local name
  for name in ${PYTHON:+"$PYTHON"} python3 python3.15; do
    if has "$name" && "$name" -c 'import sys, ensurepip, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
      command -v "$name"
      return
    fi
  done
  return 1
}

# ensure_venv DIRECTORY PIP_ARGUMENT...
ensure_venv() {
  local directory=$1 python inputs
  shift
  inputs=$(pwd && cat pyproject.toml ci/constraints.txt ci/requirements-nightly.txt)
  if [ "$(cat "$directory/.inputs" 2>/dev/null)" = "$inputs" ] && "$directory/bin/python" -c '' 2>/dev/null; then
    return
  fi
  if ! python=$(find_python); then
    say "no usable Python found (3.15 or newer with the venv module is required) -> install it, or set PYTHON to its path"
    exit 1
  fi
  say "[1/3] creating $directory with $("$python" --version)"
  rm -f "$directory/.inputs"
  # The directory can belong to another version of Python, or lack a working pip after an interrupted run.
  if [ "$("$directory/bin/python" --version 2>&1)" != "$("$python" --version)" ] ||
    ! "$directory/bin/python" -m pip --version >/dev/null 2>&1; then
    "$python" -m venv --clear "$directory"
  fi
  say "[2/3] installing the Python packages"
  with_progress .make/pip.log '^(Collecting [A-Za-z0-9._-]+|Installing collected packages)' \
    "$directory/bin/python" -u -m pip install --disable-pip-version-check --no-compile -c ci/constraints.txt "$@"
  say "[3/3] compiling them to bytecode"
  # Unlike pip, this uses all cores. The tests import only a few of the many Ansible collections.
  "$directory/bin/python" -m compileall -qq -j 0 -x ansible_collections "$directory/lib" >/dev/null || true
  printf '%s\n' "$inputs" >"$directory/.inputs"
}

mode=${1:-ovn}
if [[ ! $mode =~ ^(venv|ovn|tests|libraries)$ ]]; then
  say "unknown mode $mode -> use venv, ovn, tests or libraries"
  exit 2
fi
ensure_venv .venv -e '.[test,dev]'
case $mode in
  ovn) ensure_programs "${OVN_PROGRAMS[@]}" || true ;;
  tests) ensure_test_programs ;;
  libraries) ensure_venv .make/libraries -e '.[test,cluster]' -r ci/requirements-nightly.txt ;;
esac
