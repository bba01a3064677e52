#!/usr/bin/env bash
# Usage: ci/on-kind.sh [REPORT-DIRECTORY [TESTS...]], or ci/on-kind.sh --removal [REPORT-DIRECTORY]
#
# Run tests on real ovn-central pods in a temporary kind cluster. The cluster is always removed, even after a failure,
# Ctrl-C or a timeout. If the script had to start Docker, it also stops it.
#
# TESTS are pytest arguments that replace the default selection, for example: ci/on-kind.sh reports scenarios
#
# KIND_BUDGET is the time limit in seconds, including cluster creation. The default is 25 minutes, or two hours with
# TESTS. KIND_LEFT, if set, caps that limit. The default selection takes 9 minutes, plus 6 to build the images,
# and twice as long on a very busy machine.
#
# If the tests cannot run here or the time limit expires, the script prints the reason and exits with code 75.
# With KIND_STRICT=1, only a machine without Docker gives code 75, and the other reasons give code 1.
# A skipped test is a failure, unless TESTS are given without KIND_STRICT=1.
#
# --removal runs CI's scenario: one guarded removal on the current Kube-OVN release, with one control plane. The scenario
# has its own time limit of KIND_BUDGET (default: 20 minutes), which starts when the cluster is up. Any problem after that
# point gives code 1, including a timeout.
#
# If KIND_NOTES names a directory, the script appends the seconds of each part to the file `times` in it, and writes the
# reason for code 75 to the file `skipped`.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

is_removal=''
case ${1:-} in
  --removal) is_removal=yes && shift ;;
  -*) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "$0" && exit ;;
esac

SKIP_EXIT_CODE=75
REPORT=${1:-.make/reports/kind}
TESTS=("${@:2}")
if [ -n "$is_removal" ]; then
  [ $# -le 1 ] || { echo "--removal does not accept tests -> remove the option or the tests" >&2 && exit 2; }
  TESTS=(scenarios/test_lifecycle.py::test_guarded_remove_of_leader_keeps_quorum_and_every_write)
  KIND_BUDGET=${KIND_BUDGET:-1200}
  export LAB_CONTROL_PLANES=${LAB_CONTROL_PLANES:-1} # No node fails, so more control planes would only cost CPU.
fi
[ ${#TESTS[@]} -gt 0 ] && BUDGET=${KIND_BUDGET:-7200} || BUDGET=${KIND_BUDGET:-1500}
[ ${#TESTS[@]} -gt 0 ] || TESTS=(
  'scenarios/test_remove.py::test_guarded_remove_keeps_quorum_and_every_write[kind-leads-both-3]'
  tests/real_pods/test_permissions.py tests/real_pods/test_bad_input.py -k 'not other_pod_is_not_ready'
)
[ "${KIND_LEFT:-$BUDGET}" -ge "$BUDGET" ] || BUDGET=$KIND_LEFT
VENV=.make/kind-venv
export LAB_NAME=${LAB_NAME:-ovnswap-ci} LAB_INSTALL=${LAB_INSTALL:-lab}
export LAB_DIR=${LAB_DIR:-$PWD/.make/lab/$LAB_NAME}
running=''

# As in the other tiers, deselect the tests that this cluster cannot run, and fail if any other test skips.
if [ $# -le 1 ] || [ "${KIND_STRICT:-0}" = 1 ]; then
  TESTS=(--tier nightly -m needs_kind "${TESTS[@]}")
  [ "$LAB_INSTALL" != lab ] || TESTS=(--deselect scenarios/test_applications.py "${TESTS[@]}") # It needs a data plane.
fi

note() { [ -z "${KIND_NOTES:-}" ] || echo "$2" >>"$KIND_NOTES/$1"; } # note FILE LINE

skip() {
  note skipped "$1"
  echo "SKIPPED: scenarios on kind: $1" && exit $SKIP_EXIT_CODE
}

timed() { # timed NAME COMMAND...
  local started=$SECONDS status=0
  "${@:2}" || status=$?
  note times "$((SECONDS - started)) $1"
  return $status
}

give_up() { # give_up REASON: Docker is available, but the tests did not finish
  [ "${KIND_STRICT:-0}" = 1 ] || skip "$1"
  echo "FAILED: scenarios on kind: $1" && exit 1
}

can_use_docker() {
  timeout 30 docker info >/dev/null 2>&1 || { [ "$(id -u)" = 0 ] && [ -n "${LAB_KUBERNETES-newest}" ] && command -v micromamba >/dev/null; }
}

# Run a command with the remaining time as its timeout. It runs in the background, in its own process group, so that this
# script can handle a signal immediately and terminate the whole group.
run_with_deadline() { # run_with_deadline COMMAND...: return 124 on a timeout
  local left=$((BUDGET - SECONDS))
  [ $left -gt 0 ] || return 124
  timeout --kill-after 30 $left "$@" 8>&- &
  running=$!
  local status=0
  wait $running || status=$?
  running=''
  [ $status != 137 ] || status=124 # The command ignored SIGTERM and was killed.
  return $status
}

# Use a separate virtual environment, so that the packages of the kind extra do not affect other test runs.
create_venv() {
  local python=.venv/bin/python
  [ -x $python ] || python=python3
  [ -x $VENV/bin/pytest ] || run_with_deadline $python -m venv $VENV || return
  run_with_deadline $VENV/bin/python -m pip install --quiet --disable-pip-version-check -c ci/constraints.txt -e '.[test,kind]' 2>/dev/null
}

# The removal installs its own release of ovn-central. A failed installation then fails the test, instead of skipping it.
create_lab() {
  if [ -n "$is_removal" ]; then
    timed "Docker and the images" run_with_deadline ci/lab.sh prepare >/dev/null || return
    timed "the cluster" run_with_deadline ci/lab.sh create
  else
    timed "the lab" run_with_deadline ci/lab.sh up
  fi
}

down() {
  trap '' INT TERM HUP # A second Ctrl-C must not interrupt the cleanup.
  if [ -n "$running" ]; then
    kill "$running" 2>/dev/null && wait "$running" || true
  fi
  timeout 300 ci/lab.sh down >/dev/null 2>&1 8>&- || echo "ci/lab.sh down failed -> check docker ps for leftover containers" >&2
}

[ "$BUDGET" -gt 0 ] || give_up "the earlier stages used up the time limit"
can_use_docker || skip "Docker is not available and cannot be started here"
exec 8>>"${TMPDIR:-/tmp}/$LAB_NAME.lock"
flock -n 8 || give_up "another run is using the cluster $LAB_NAME -> set LAB_NAME to a different name"
trap 'exit 130' INT TERM HUP
trap down EXIT
status=0
timed "the kind extra" create_venv || status=$?
[ $status != 124 ] || give_up "the kind extra was not installed within $BUDGET s"
[ $status = 0 ] || give_up "pip failed to install the kind extra"
timeout 300 ci/lab.sh down >/dev/null 2>&1 8>&- || true # Remove anything that a killed run left behind.
create_lab || status=$?
[ $status != 124 ] || give_up "the lab was not ready within $BUDGET s"
[ $status = 0 ] || give_up "failed to create the lab"
if [ -n "$is_removal" ]; then
  KIND_STRICT=1 # kind has started, so a timeout now means that the scenario hangs.
  BUDGET=$((SECONDS + KIND_BUDGET))
fi
# Stop at the first failure, because all tests share the cluster, and a later timeout would hide the failure as a skip.
timed "the tests" run_with_deadline $VENV/bin/python -m pytest -q -x --durations 10 --ovn-backend kind \
  --ovn-require-backend kind --keep-cluster --ovn-report "$REPORT" --junitxml "$REPORT/junit.xml" "${TESTS[@]}" || status=$?
[ $status != 124 ] || give_up "the tests did not finish within $BUDGET s, including the time to create the lab"
exit $status
