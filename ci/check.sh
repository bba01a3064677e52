#!/usr/bin/env bash
# Usage: ci/check.sh TARGET, or ci/check.sh nightly [PART...]. Runs a make target after ci/setup.sh has created .venv.
# All stages run even if one fails. The last lines list the time of each stage, what did not run, what failed, and the
# tests per backend.
set -euo pipefail
cd "$(dirname "$0")/.."
KUBERNETES=${OVNSWAP_KUBERNETES:-${XDG_CACHE_HOME:-${HOME:-}/.cache}/ovnswap/kubernetes}
PATH=$PATH:/usr/sbin:/sbin:$KUBERNETES/bin
unset PYTHONDONTWRITEBYTECODE # Many containers set this, and hundreds of subprocesses would each recompile the sources.
trap 'exit 130' INT # pytest handles Ctrl-C and exits normally, so the next stage would start.

REPORTS=.make/reports
COMPILED=.make/compiled
NIGHTLY_PARTS=(lint compiled gate first-round rehearsals workflow sim ovsdb coverage other-ovs libraries api-servers install one-file kind kind-cli kind-conformance)
# The tests with these markers run in their own parts of `make nightly`.
OWN_PARTS="needs_compiled or needs_full_budget or needs_kind or needs_libraries or needs_old_api_servers or needs_other_ovs"
VENV=.venv
failed=()
omitted=()
stage_times=()
seed_options=()
is_part_requested=

has() { command -v "$1" >/dev/null 2>&1; }
python() { "$VENV/bin/python" "$@"; }
is_required() { [[ ",${OVN_REQUIRE:-}," == *",$1,"* ]]; }

stage() { # stage NAME COMMAND...
  local name=$1 started=$SECONDS
  shift
  printf '== %s\n' "$name"
  "$@" || failed+=("$name")
  record_time $((SECONDS - started)) "$name"
}

record_time() { # record_time SECONDS NAME
  stage_times+=("$(printf '%3d:%02d  %s' $(($1 / 60)) $(($1 % 60)) "$2")")
}

prepare() { # prepare NAME COMMAND...: a stage that returns its status, because later stages depend on it
  local before=${#failed[@]}
  stage "$@"
  [ ${#failed[@]} = "$before" ]
}

not_run() { # not_run NAME REASON: this is a failure if the user asked for that part by name
  omitted+=("$1 ($2)")
  [ -z "$is_part_requested" ] || failed+=("$1")
}

with_compiled() { # with_compiled COMMAND...: use the compiled simulator if it exists
  [ ! -e $COMPILED/made-by.py ] || local -x PYTHONPATH=$PWD/$COMPILED
  "$@"
}

# If a test still hangs after the longest timeout (1800 s), faulthandler prints a traceback and ends the worker.
run_pytest() { # run_pytest REPORT WORKERS ARGUMENT...
  local report=$REPORTS/$1 workers=$2
  shift 2
  rm -rf "$report"
  python -m pytest -q -n "$workers" --dist worksteal --durations 10 --hypothesis-profile "${OVN_PROFILE:-ovn-pr}" \
    -o faulthandler_timeout=1900 -o faulthandler_exit_on_timeout=true \
    --ovn-report "$report" --junitxml "$report/junit.xml" ${seed_options[@]+"${seed_options[@]}"} "$@"
}

run_simulated() { # run_simulated REPORT TIER MARKERS [ARGUMENT...]
  run_pytest "$1" "${SIM_WORKERS:-2}" tests scenarios --ovn-backend sim,ovsdb --tier "$2" -m "$3" "${@:4}"
}

# Real servers use real timers, so they never run concurrently with the CPU-bound tests.
run_on_real_servers() { # run_on_real_servers REPORT TIER MARKERS [ARGUMENT...]
  # Network faults need root. Outside CI, other users get a list of the skipped tests instead of failures.
  [ $EUID = 0 ] || [ -n "${CI:-}" ] || local -x OVN_ALLOW_SKIPS=1
  local required=()
  ! is_required ovsdb || required=(--ovn-require-backend=ovsdb)
  run_pytest "$1" "${OVN_WORKERS:-4}" tests scenarios --ovn-backend sim,ovsdb --tier "$2" -m "$3" \
    ${required[@]+"${required[@]}"} "${@:4}"
}

lint() {
  stage "ruff check" python -m ruff check .
  stage "ruff format" python -m ruff format --check .
  stage "complexity" python -m ci.complexity
  stage "import names" python -m ci.import_names
  stage "mypy" python -m mypy
  stage "import-linter" python -c 'from importlinter.cli import lint_imports_command as main; main()' --no-logo --no-cache
}

scenarios() {
  stage "scenarios in the simulator" run_pytest sim "${SIM_WORKERS:-2}" scenarios --ovn-backend sim --tier fast
}

fast_tests() {
  stage "fast tests, and scenarios in the simulator" run_simulated sim fast "not real_ovsdb" --ovn-require-backend=sim
}

# Succeed if a variable asks for tests that the fast tier does not include.
is_more_requested() {
  is_required ovsdb || is_required kind || [ -n "${OVN_SAMPLE:-}" ] || [ "${OVN_KIND:-0}" != 0 ] ||
    [ "${OVN_BROWSER:-0}" = 1 ] || [ "${OVN_KUBERNETES:-0}" = 1 ]
}

system_packages() { prepare "system packages" ci/setup.sh tests; }

# Download the Kubernetes programs. Fail if the tests that need them must be deselected.
api_server() {
  if has micromamba; then
    stage "Kubernetes programs" ci/kubernetes.sh
  elif [ ! -x "$KUBERNETES/bin/etcd" ] && [ "${OVN_KUBERNETES:-0}" != 1 ]; then
    not_run "tests with a real API server" "micromamba is not installed"
    return 1
  fi
}

remaining_tests() {
  local markers="not real_ovsdb"
  lint
  system_packages || return 0
  api_server || markers+=" and not needs_api_server"
  stage "slow tests, and tests that need system packages" run_simulated slow rest "$markers"
  stage "tests and scenarios on real ovsdb-server" run_on_real_servers ovsdb rest real_ovsdb
  on_kind
}

selected_tests() {
  local markers="not real_ovsdb"
  system_packages || return 0
  api_server || markers+=" and not needs_api_server"
  stage "selected slow tests" run_simulated slow ci "$markers"
  stage "selected tests on real ovsdb-server" run_on_real_servers ovsdb ci real_ovsdb
  with_libraries "selected Ansible tests" "needs_libraries and essential"
}

# These libraries have their own environment, so that they cannot change the results of the other tiers.
with_libraries() { # with_libraries NAME MARKERS
  prepare "install Ansible, Dask, kr8s and lightkube" ci/setup.sh libraries || return 0
  has kubectl || api_server || return 0
  local VENV=.make/libraries
  PATH=$PWD/$VENV/bin:$PATH stage "$1" run_simulated libraries nightly "$2"
}

ci() {
  local OVN_KIND=${OVN_KIND:-auto}
  prepare "Python packages" ci/setup.sh venv || return 0
  lint
  fast_tests
  selected_tests
  run_on_kind "guarded removal on kind" --removal $REPORTS/kind
}

on_kind() { # on_kind [REPORT TEST...]
  run_on_kind "scenarios on ${1:-kind}" "$REPORTS/${1:-kind}" "${@:2}"
}

# Run scenarios on real ovn-central pods. OVN_KIND is 0 (never), 1 (required), auto (if Docker is available) or ready
# (if Docker already has the images). OVN_WITHIN is the time limit for the whole run; this stage gets what remains.
run_on_kind() { # run_on_kind NAME ARGUMENT...: the arguments are those of ci/on-kind.sh
  local status=0 name=$1 started=$SECONDS notes=$REPORTS/kind-notes seconds part
  if [ "${OVN_KIND:-0}" = 0 ]; then
    not_run "$name" "they need Docker: make nightly-kind"
    return
  fi
  if [ "$OVN_KIND" = ready ] && ! ci/lab.sh ready; then
    not_run "$name" "Docker is not running or lacks the images: make nightly-kind"
    return
  fi
  printf '== %s\n' "$name"
  mkdir -p $notes
  : >$notes/times
  : >$notes/skipped
  KIND_NOTES=$notes KIND_LEFT=${OVN_WITHIN:+$((OVN_WITHIN - SECONDS))} ci/on-kind.sh "${@:2}" || status=$?
  record_time $((SECONDS - started)) "$name"
  while read -r seconds part; do
    record_time "$seconds" "  of which: $part"
  done <$notes/times
  if [ $status = 75 ] && [ "$OVN_KIND" != 1 ] && ! is_required kind; then
    not_run "$name" "$(<$notes/skipped)"
  elif [ $status != 0 ]; then
    failed+=("$name")
  fi
}

nightly_lint() { lint; }

nightly_compiled() {
  has cc || { not_run "compiled simulator" "no C compiler found" && return; }
  prepare "compile the simulator" python bench/compile.py $COMPILED || return 0
  stage "compiled simulator" run_simulated compiled nightly needs_compiled
}

nightly_gate() {
  stage "gate of the built-in procedures" .venv/bin/ovnswap gate guarded --depth full --runs "${GATE_RUNS:-600}" \
    --corpus scenarios/corpus --replays 0 --report $REPORTS/gate
}

# The gate exits with an error unless it has tried each of its faults at each step.
nightly_first_round() {
  local verb release
  release=$(python -c 'from harness.cluster.spec import TODAY; print(TODAY.kube_ovn)') || exit
  for verb in remove add replace; do
    stage "first round of guarded:$verb" .venv/bin/ovnswap gate "guarded:$verb" --members 3 --kube-ovn "$release" \
      --kubernetes 1.34 --depth standard --time-budget "${FIRST_ROUND_BUDGET:-45m}" --replays 0 \
      --report "$REPORTS/first-round-$verb"
  done
}

# REHEARSAL_FAULTS selects fault types, for a quick test of this part. The receipts are then incomplete and not checked.
nightly_rehearsals() {
  local node=kube-ovn-control-plane lab
  # By default, the lab of `check` has older releases than that of `rehearse`.
  lab=$(python -c 'from harness.cluster.spec import TODAY as t; print("--kube-ovn", t.kube_ovn, "--kubernetes %d.%d" % t.kubernetes)') || exit
  read -ra lab <<<"--backend sim $lab"
  rehearse_and_check replace ${node}2 --with ${node}4 "${lab[@]}"
  rehearse_and_check remove ${node}2 "${lab[@]}"
  rehearse_and_check add ${node}4 "${lab[@]}"
}

rehearse_and_check() { # rehearse_and_check VERB ARGUMENT...
  local report=$REPORTS/rehearsal-$1
  if [ -n "${REHEARSAL_FAULTS:-}" ]; then
    stage "sample rehearsal of $1" .venv/bin/ovnswap rehearse "$@" --faults "$REHEARSAL_FAULTS" --report "$report"
    return
  fi
  prepare "rehearsal of $1" .venv/bin/ovnswap rehearse "$@" --depth full --report "$report" || return 0
  stage "receipt of $1" .venv/bin/ovnswap check "$@" --require-rehearsal "$report/receipt.json" --depth full
}

# The gate uses every core and has a timeout, so these tests run one at a time.
nightly_workflow() {
  system_packages && { has kubectl || api_server; } || return 0
  SIM_WORKERS=0 stage "unchanged workflow from init" run_simulated workflow nightly needs_full_budget
}

nightly_sim() {
  local markers="not (real_ovsdb or $OWN_PARTS)"
  system_packages || return 0
  api_server || markers+=" and not needs_api_server"
  stage "all tests without real ovsdb-server" run_simulated sim nightly "$markers" --ovn-require-backend=sim
}

nightly_ovsdb() {
  system_packages || return 0
  stage "all tests on real ovsdb-server" run_on_real_servers ovsdb nightly "real_ovsdb and not ($OWN_PARTS)"
}

# coverage.py starts with the interpreter, so it also counts the lines that run while pytest imports its plugins.
with_coverage() { # with_coverage COMMAND...
  local -x COVERAGE_PROCESS_START=$PWD/pyproject.toml PYTEST_TIMEOUT=1800 # Traced tests are several times slower.
  "$@"
}

# This part uses the fixed sample and seeds of `make test-all`, so that the reports of two commits are comparable.
nightly_coverage() {
  local markers="not real_ovsdb" report=$REPORTS/coverage seed_options=()
  local -x OVN_SAMPLE='' OVN_PROFILE=ovn-pr
  system_packages || return 0
  api_server || markers+=" and not needs_api_server"
  local -x COVERAGE_FILE=$PWD/$report/data
  mkdir -p $report
  stage "coverage without real ovsdb-server" with_coverage run_simulated coverage-sim all "$markers"
  stage "coverage on real ovsdb-server" with_coverage run_on_real_servers coverage-ovsdb all real_ovsdb
  stage "coverage report" write_coverage_report $report
}

write_coverage_report() { # write_coverage_report DIRECTORY
  python -m coverage combine --quiet &&
    python -m coverage report --show-missing >"$1/report.txt" &&
    sed -n '1p;$p' "$1/report.txt" &&
    python -m coverage html --directory "$1/html"
}

nightly_other_ovs() {
  has apt-get || { not_run "other OVS releases" "apt-get is not installed" && return; }
  system_packages && prepare "download other OVS releases" ci/ovs-roots.sh || return 0
  stage "other OVS releases" run_on_real_servers other-ovs nightly needs_other_ovs
}

nightly_libraries() {
  system_packages || return 0
  with_libraries "Ansible, Dask, kr8s and lightkube" needs_libraries
}

nightly_api_servers() {
  has micromamba && has go || { not_run "older API servers and client-go" "they need micromamba and go" && return; }
  prepare "download older API servers" ci/kubernetes.sh all || return 0
  stage "older API servers and client-go" run_simulated api-servers nightly needs_old_api_servers
}

# Install from each wheel and from the last commit, and use ovnswap outside the checkout. WHEEL names an existing
# compiled wheel.
nightly_install() {
  has micromamba || { not_run "installation from wheels and Git" "micromamba is not installed" && return; }
  local dist=.make/dist
  local -x PYTHON=$PWD/$VENV/bin/python
  rm -rf $dist
  stage "installation from a Git URL" ci/release/check-install.sh "git+file://localhost$PWD" # Older pip releases require a host.
  prepare "sdist and pure wheel" ci/release/pure.sh $dist || return 0
  stage "installation from the pure wheel" ci/release/check-install.sh $dist/*-any.whl
  [ -n "${WHEEL:-}" ] || prepare "compiled wheel" ci/release/compiled.sh 3.15 $dist $dist/*.tar.gz || return 0
  stage "installation from the compiled wheel" ci/release/check-install.sh "${WHEEL:-$(echo $dist/*-manylinux*.whl)}"
}

# The smoke test runs on a system that has only busybox and glibc 2.28.
nightly_one_file() {
  has micromamba || { not_run "one-file build" "micromamba is not installed" && return; }
  system_packages && prepare "one-file build" ci/one-file/build.sh || return 0
  has kubectl || api_server
  stage "one-file smoke test" .venv/bin/ovnswap lab --speed 5 -- ci/one-file/smoke.sh "dist/ovnswap-$(uname -m)"
}

nightly_kind() {
  # Given only the directory, pytest would leave out the scenarios with the marker further(unless_named=True).
  local OVN_KIND=${OVN_KIND:-auto} before=${#omitted[@]} files=(scenarios/test_*.py)
  on_kind
  [ ${#omitted[@]} = "$before" ] || return 0
  # Node images for the oldest and the newest Kubernetes release are built from conda-forge packages.
  if [ "$(id -u)" = 0 ] && has micromamba; then
    LAB_KUBERNETES=1.20 on_kind kind-1.20 "${files[@]}" "${seed_options[@]}"
    LAB_KUBERNETES=1.34 on_kind kind-1.34 "${files[@]}" "${seed_options[@]}"
  else
    on_kind kind-default "${files[@]}" "${seed_options[@]}"
  fi
}

# The second cluster has one control plane node, because only a worker node can change its address. That cluster also
# needs less CPU, so it runs the long tests in which no node fails.
nightly_kind_cli() {
  local OVN_KIND=${OVN_KIND:-auto} on_workers=(tests/real_pods/test_{export_rollback,killed_runs,readdress,remove_and_add}.py)
  local -x KIND_BUDGET=${KIND_BUDGET:-18000}
  on_kind kind-cli tests/real_pods "${on_workers[@]/#/--ignore=}" "${seed_options[@]}"
  LAB_CONTROL_PLANES=1 on_kind kind-cli-workers "${on_workers[@]}" "${seed_options[@]}"
}

nightly_kind_conformance() {
  local OVN_KIND=${OVN_KIND:-auto}
  # The cases power off only a worker node, so one control plane node is enough.
  LAB_CONTROL_PLANES=${LAB_CONTROL_PLANES:-1} on_kind kind-conformance tests/conformance/test_kubernetes.py
}

nightly() { # nightly [PART...]
  local part
  for part in "$@"; do
    [[ " ${NIGHTLY_PARTS[*]} " == *" $part "* ]] || usage_error "unknown part $part -> use one of: ${NIGHTLY_PARTS[*]}"
  done
  SEED=${SEED:-$((RANDOM * 32768 + RANDOM))}
  [[ $SEED =~ ^[0-9]+$ ]] || usage_error "invalid SEED $SEED -> use the number that the earlier run printed"
  export KIND_STRICT=1 # A test that hangs on kind must fail the run, and not count as omitted.
  export OVN_SAMPLE=all OVN_PROFILE=${OVN_PROFILE:-ovn-random}
  seed_options=(--hypothesis-seed "$SEED" --ovn-seed "$SEED")
  echo "seed: $SEED"
  if [ $# = 0 ]; then set -- "${NIGHTLY_PARTS[@]}"; else is_part_requested=yes; fi
  for part in "$@"; do
    "nightly_${part//-/_}"
  done
}

compiled() {
  stage "compile the simulator" python bench/compile.py $COMPILED
}

# Without a C compiler only plain Python is measured.
bench() {
  local script
  for script in bench/*.py; do
    [[ $script =~ compile|fixed_list|last_release|leader_loss|nb_to_sb|outdated_ports|reboots|restore_at_size|sb_downloads|time_slices|wheels ]] || stage "$script" python "$script"
  done
  stage "bench/commands" python -m bench.commands
  has cc || return 0
  compiled
  stage "bench/swaps.py, compiled" python bench/swaps.py 5 $COMPILED
}

# RUNS limits the number of faults per procedure (0 for no limit). NODES is 3, 5 or both.
judge_page() {
  local nodes
  read -ra nodes <<<"${NODES:-3 5}"
  ! has cc || compiled
  stage "single faults in the documented and guarded procedures" with_compiled python ci/judge_page.py "${RUNS:-0}" 0 "${nodes[@]}"
}

# CASES is a space-separated list of case names (default: all).
conformance() {
  local cases
  read -ra cases <<<"${CASES:-}"
  ci/ovs-roots.sh || not_run "other OVS releases" "ci/ovs-roots.sh failed"
  stage "conformance" python -m tests.support.conformance.table "${cases[@]}"
  [ "${N:-20}" = 0 ] || stage "random scripts" python -m tests.support.conformance.differential "${N:-20}" "${FIRST:-0}"
}

# KUBE_OVN is a clone of Kube-OVN. REVISIONS lists tags and master (default: all), or is "newest" for the newest tag of
# each branch and master. RECORD=1 stores the results.
upstream() {
  local revisions=${REVISIONS:-} arguments
  [ -d "${KUBE_OVN:-}" ] || usage_error "directory '${KUBE_OVN:-}' not found -> set KUBE_OVN to a clone of kubeovn/kube-ovn"
  [ "$revisions" != newest ] || revisions=$(python -m ci.upstream.newest "$KUBE_OVN") || exit
  [ "${RECORD:-0}" != 1 ] || revisions="--record $revisions"
  read -ra arguments <<<"$revisions"
  stage "start script and probe" python -m ci.upstream.scripts "$KUBE_OVN" "${arguments[@]}"
  [ "${RECORD:-0}" != 1 ] || stage "table of checksums" python -m ci.upstream.checksums "$KUBE_OVN"
  stage "charts" python -m ci.upstream.charts "$KUBE_OVN" "${arguments[@]}"
}

# Gate the built-in procedures, and count the mutants that the gate finds. DEPTH is the gate's --depth.
gate() {
  ! has cc || compiled
  stage "gate" .venv/bin/ovnswap gate guarded --depth "${DEPTH:-quick}" --corpus scenarios/corpus --report $REPORTS/gate
  stage "mutants" .venv/bin/ovnswap gate guarded --mutants --against guarded
  stage "every recorded kill" python -m pytest -q tests/search_quality/test_recorded_mutants.py
}

# OF lists the procedures to mutate (default: all).
mutants() {
  local subjects
  read -ra subjects <<<"${OF:-guarded}"
  stage "mutants" python ci/mutants.py "${subjects[@]}"
}

# BACKENDS lists the backends on which the known failures are replayed.
track_record() {
  local backends
  read -ra backends <<<"${BACKENDS:-sim ovsdb}"
  stage "track record" python ci/track_record.py "${backends[@]}"
}

usage_error() {
  echo "$*" >&2
  exit 2
}

finish() {
  local name
  if [ ${#stage_times[@]} -gt 1 ]; then
    record_time $SECONDS total
    printf '%s\n' "== wall time (minutes:seconds)" "${stage_times[@]}"
  fi
  for name in ${omitted[@]+"${omitted[@]}"}; do
    echo "NOT RUN: $name"
  done
  for name in ${failed[@]+"${failed[@]}"}; do
    echo "failed: $name"
  done
  [ ${#seed_options[@]} = 0 ] || echo "to repeat this run, add SEED=$SEED to the make command"
  [ ! -d $REPORTS ] || python -m ci.summary $REPORTS
  [ ${#failed[@]} = 0 ]
}

target=${1:-}
if [ "$target" = test ] && is_more_requested; then
  echo "running make test-all, because an OVN_* variable asks for tests that make test does not include"
  target=test-all
fi
[ "$target" = test-rest ] || rm -rf $REPORTS # The summary of test-rest includes the preceding `make test`.
case $target in
  test) fast_tests ;;
  test-rest) remaining_tests ;;
  test-all)
    fast_tests
    remaining_tests
    ;;
  nightly) nightly "${@:2}" ;;
  ci | scenarios | lint | bench | compiled | gate | mutants | conformance | upstream | track-record | judge-page) "${target//-/_}" ;;
  *) usage_error "unknown target '$target' -> run make to list the targets" ;;
esac
finish
