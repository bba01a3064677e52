#!/usr/bin/env bash
# Test ovnswap with the lowest version of each direct dependency that pyproject.toml allows.
#
#   ci/lowest-versions.sh [core] [test] [dev]      (default: all three)
#
# Each name is one temporary environment. They are separate because extras raise some bounds: for example, kubernetes
# needs a newer PyYAML than ovnswap does.
#
#   core   the build backend, the required dependencies, and the extras lab and cluster
#   test   the extras kube, kind and test
#   dev    the extra dev
#
# PYTHON selects the interpreter. Use the oldest supported Python, because old releases have no wheels for new ones.
# The package index comes from the configuration of uv. If uv is not on PATH, pip installs a temporary copy.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

[ $# -gt 0 ] || set -- core test dev
for name in "$@"; do
  case $name in
    core | test | dev) ;;
    *)
      echo "lowest-versions: unknown environment '$name' -> use core, test or dev" >&2
      exit 2
      ;;
  esac
done

python=${PYTHON:-python3}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if ! uv=$(command -v uv); then
  "$python" -m venv "$work/uv"
  "$work/uv/bin/python" -m pip install --quiet --disable-pip-version-check uv
  uv=$work/uv/bin/uv
fi

add() { "$uv" pip install --quiet --python "$bin/python" "$@"; }
run_tests() { "$bin/python" -m pytest -q -p no:cacheprovider "$@"; }

# Install ovnswap with the given extras. The lowest allowed build backend builds it.
install() {
  "$python" -c 'import tomllib; print(*tomllib.load(open("pyproject.toml", "rb"))["build-system"]["requires"], sep="\n")' |
    sed 's/>=/==/' >"$work/build.txt"
  add --resolution lowest-direct --build-constraints "$work/build.txt" --editable ".[$1]"
  "$uv" pip freeze --quiet --python "$bin/python" --exclude-editable | paste -s -d ' '
}

check_core() {
  install lab,cluster
  add pytest pytest-timeout hypothesis # These are only the test runner here. The environment "test" checks their bounds.
  local tests=(
    tests/cli/test_cluster_source.py                 # click
    tests/cli/test_bad_input.py                      # click, platformdirs
    tests/report/test_rehearsal_live.py              # rich
    tests/report/test_html_page.py                   # Jinja2
    tests/report/test_prometheus.py                  # prometheus-client
    tests/shell/test_command_parsing.py              # tree-sitter
    tests/runbooks/test_playbooks.py                 # PyYAML
    tests/rehearsal/test_dask.py                     # distributed
    tests/shell/test_against_bash.py                 # tree-sitter-bash, jq
    tests/emulator/test_server.py                    # aiohttp, trustme, jsonpatch, filelock
  )
  run_tests "${tests[@]}"
}

check_test() {
  install test,kind
  local tests=(
    tests/executors/kube/test_exec.py                # websocket-client
    tests/executors/kube/test_changes.py             # kubernetes
    tests/executors/kube/test_kubeconfig_forms.py    # urllib3
    tests/executors/kube/test_credential_renewal.py  # kubernetes, urllib3
    tests/pytest_plugin/test_pytest_plugin.py        # pytest
    tests/test_strategies.py                         # Hypothesis
    tests/gate/test_interruption.py                  # psutil
  )
  run_tests "${tests[@]}"
  run_tests -n 1 tests/cli/test_init.py # pytest-xdist
  "$bin/python" -c 'import kopf, pytest_kind'
}

check_dev() {
  install dev
  "$bin/ruff" check --quiet --no-cache .
  "$bin/mypy" --cache-dir "$work/mypy" harness/errors.py
  "$bin/python" -c 'import mypyc.build, setuptools; from pybind11.setup_helpers import ParallelCompile'
}

for name in "$@"; do
  echo "== $name"
  "$uv" venv --quiet --python "$python" "$work/$name"
  bin=$work/$name/bin
  "check_$name"
done
