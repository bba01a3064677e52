#!/usr/bin/env bash
# ci/check.sh scenarios|test|nightly|lint|bench|compiled|gate|mutants|conformance|track-record|judge-page: what the make targets do once ci/setup.sh has been here.
# Everything is run even if something fails; the last line says what ran where, the exit status whether all was well.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin
unset PYTHONDONTWRITEBYTECODE # set in many containers: each of some hundred processes would compile all sources again
trap 'exit 130' INT # pytest answers Ctrl-C with a clean end and status 2: begin nothing new after it

REPORTS=.make/reports
failed=()

stage() { # stage NAME COMMAND...
  local name=$1
  shift
  printf '== %s\n' "$name"
  "$@" || failed+=("$name")
}

python() { .venv/bin/python "$@"; }

COMPILED=.make/compiled

quickly() { # quickly COMMAND...: with the compiled simulator, if there is one; ovnswap itself needs no help
  [ ! -e $COMPILED/made-by.py ] || local -x PYTHONPATH=$PWD/$COMPILED
  "$@"
}

# A test that hangs even after its timeout (900 s) ends its worker, which says where it was; the run goes on.
run_pytest() { # run_pytest NAME WORKERS ARGUMENTS...
  local name=$1 workers=$2
  shift 2
  python -m pytest -q -n "$workers" --dist worksteal --durations 10 --hypothesis-profile "${OVN_PROFILE:-ovn-dev}" \
    -o faulthandler_timeout=1000 -o faulthandler_exit_on_timeout=true \
    --ovn-report "$REPORTS/$name" --junitxml "$REPORTS/$name/junit.xml" "$@"
}

required_only() { # those of OVN_REQUIRE that are named, as options
  local backend wanted=",${OVN_REQUIRE:-},"
  for backend in "$@"; do
    [[ $wanted == *",$backend,"* ]] && printf -- '--ovn-require-backend=%s\n' "$backend"
  done
  return 0
}

lint() {
  stage "ruff check" python -m ruff check .
  stage "ruff format" python -m ruff format --check .
  stage "mypy" python -m mypy
  stage "size" python bench/size.py --lines
}

scenarios() {
  stage "scenarios on sim" run_pytest sim "${SIM_WORKERS:-2}" scenarios --ovn-backend sim
}

# The OVS of other Debian releases, to be compared with: tests skip those that could not be had.
other_ovs() {
  ! command -v apt-get >/dev/null || ci/ovs-roots.sh || echo "goes on without; what needs them will be skipped"
}

# Real processes measure real time, and so does kind's cluster, which does not even form beside a busy simulator on two
# cores: one after the other. Of costly tests a sample runs, which ci/sampling.py chooses by the commit.
everything() {
  lint
  local required
  mapfile -t required < <(required_only sim)
  stage "tests, and scenarios on sim" run_pytest sim "${SIM_WORKERS:-2}" tests scenarios \
    --ovn-backend sim,ovsdb -m "not real_ovsdb" "${required[@]}"
  stage "OVS of other Debian releases" other_ovs
  mapfile -t required < <(required_only ovsdb)
  stage "tests and scenarios on real ovsdb-server" run_pytest ovsdb "${OVN_WORKERS:-4}" tests scenarios \
    --ovn-backend sim,ovsdb -m real_ovsdb "${required[@]}"
  one_file
  on_kind
}

# All that `make test` takes samples of, and what it leaves out: the compiled simulator, the gate, pods in kind.
nightly() {
  export OVN_SAMPLE=all OVN_KIND=${OVN_KIND:-auto} OVN_PROFILE=${OVN_PROFILE:-ovn-pr}
  ! command -v cc >/dev/null || compiled
  ! command -v micromamba >/dev/null || stage "older API servers, and a controller in Go" ci/kubernetes.sh all
  stage "our own procedures, gated" .venv/bin/ovnswap gate guarded --time-budget all --runs "${GATE_RUNS:-600}" \
    --corpus scenarios/corpus --replays 0 --report $REPORTS/gate
  everything
  if [ $EUID = 0 ] && command -v micromamba >/dev/null && [ "$OVN_KIND" != 0 ]; then # images from packages: both ends
    LAB_KUBERNETES=1.20 on_kind kind-1.20 scenarios
    LAB_KUBERNETES=1.34 on_kind kind-1.34 scenarios
  fi
}

# ovnswap as one file, tried where there is nothing but busybox and the C library of CentOS 7.
one_file() {
  if ! command -v micromamba >/dev/null; then
    echo "SKIPPED: ovnswap as one file, which needs micromamba (https://mamba.readthedocs.io)"
    return
  fi
  stage "ovnswap as one file" ci/one-file/build.sh
  stage "the one file on an old system" .venv/bin/ovnswap lab --speed 5 -- ci/one-file/smoke.sh "dist/ovnswap-$(uname -m)"
}

# Real ovn-central pods. OVN_KIND: 0 leaves them out, 1 demands them, "auto" runs them where Docker can be had, "ready" only
# where it runs and has the images. OVN_WITHIN: seconds in which all stages are to end; this one, the last, gets no more
# than is left of them.
on_kind() { # on_kind [REPORT TESTS...]
  local status=0
  if [ "${OVN_KIND:-0}" = 0 ]; then
    echo "SKIPPED: scenarios on kind, which need Docker and a quarter of an hour: make nightly, or make test OVN_KIND=1"
    return
  fi
  if [ "$OVN_KIND" = ready ] && ! ci/lab.sh ready; then
    echo "SKIPPED: scenarios on kind, as Docker does not run here with their images: make nightly"
    return
  fi
  printf '== scenarios on kind\n'
  KIND_LEFT=${OVN_WITHIN:+$((OVN_WITHIN - SECONDS))} ci/on-kind.sh "$REPORTS/${1:-kind}" "${@:2}" || status=$?
  if [ $status = 75 ] && [ "$OVN_KIND" != 1 ] && [[ ",${OVN_REQUIRE:-}," != *,kind,* ]]; then
    return
  fi
  [ $status = 0 ] || failed+=("scenarios on kind")
}

compiled() {
  stage "compile the simulator" python bench/compile.py $COMPILED
}

# Without a C compiler only plain Python is measured.
bench() {
  local script
  for script in bench/*.py; do
    [[ $script =~ compile|last_release ]] || stage "$script" python "$script"
  done
  command -v cc >/dev/null || return 0
  compiled
  stage "bench/swaps.py, compiled" python bench/swaps.py 5 $COMPILED
}

# RUNS: at most so many faults for each procedure; 0 for all. NODES: 3, 5 or both.
judge_page() {
  local nodes
  read -ra nodes <<<"${NODES:-3 5}"
  ! command -v cc >/dev/null || compiled
  stage "the page, judged" quickly python ci/judge_page.py "${RUNS:-0}" 0 "${nodes[@]}"
}

# CASES: names of cases, by blanks; all if empty.
conformance() {
  local cases
  read -ra cases <<<"${CASES:-}"
  stage "OVS of other Debian releases" other_ovs
  PYTHONPATH=. stage "conformance" python tests/conformance/table.py "${cases[@]}"
  [ "${N:-20}" = 0 ] || PYTHONPATH=.:tests/conformance stage "random scripts" python -m differential "${N:-20}" "${FIRST:-0}"
}

# Our own procedures, and how many of their mutants the gate finds. BUDGET is for each procedure.
gate() {
  ! command -v cc >/dev/null || compiled
  stage "gate" .venv/bin/ovnswap gate guarded --time-budget "${BUDGET:-60s}" \
    --corpus scenarios/corpus --report $REPORTS/gate
  stage "mutants" .venv/bin/ovnswap gate guarded --mutants --time-budget "${BUDGET:-300s}"
  stage "every recorded kill" python -m pytest -q tests/quality/test_mutants_recorded.py
}

# OF: the subjects; all if empty.
mutants() {
  local subjects
  read -ra subjects <<<"${OF:-guarded documented}"
  stage "mutants" python ci/mutants.py "${subjects[@]}"
}

# BACKENDS: where the known failures are replayed.
track_record() {
  local backends
  read -ra backends <<<"${BACKENDS:-sim ovsdb}"
  stage "track record" python ci/track_record.py "${backends[@]}"
}

finish() {
  local stage
  for stage in "${failed[@]}"; do
    echo "failed: $stage"
  done
  [ ! -d $REPORTS ] || python ci/summary.py $REPORTS
  [ ${#failed[@]} = 0 ]
}

rm -rf $REPORTS
case ${1:-} in
  scenarios) scenarios ;;
  test) everything ;;
  nightly) nightly ;;
  lint) lint ;;
  bench) bench ;;
  compiled) compiled ;;
  gate) gate ;;
  mutants) mutants ;;
  conformance) conformance ;;
  track-record) track_record ;;
  judge-page) judge_page ;;
  *) echo "usage: ci/check.sh scenarios|test|nightly|lint|bench|compiled|gate|mutants|conformance|track-record|judge-page" >&2 && exit 2 ;;
esac
finish
