#!/usr/bin/env bash
# Usage: ci/release/check-install.sh WHEEL|SDIST|git+URL
#
# Install ovnswap in a new virtual environment, and use it outside the checkout: create a project with `ovnswap init`,
# run its scenarios, the gate, a rehearsal and installed_checks.py. If a compiled wheel is for another version of Python
# than $PYTHON, micromamba provides that version.
set -euo pipefail
# shellcheck source=ci/release/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 1 ] || usage
case $1 in
  git+*) url=$1 ;;
  *) url=$("$PYTHON" -c 'import pathlib, sys; print(pathlib.Path(sys.argv[1]).as_uri())' "$(realpath -e "$1")") ;;
esac

build=pure
if [[ ${url##*/} =~ -cp3([0-9]+)-.*\.whl$ ]]; then
  build=compiled
  minor=${BASH_REMATCH[1]}
  if [ "$("$PYTHON" -c 'import sys; print(sys.version_info.minor)')" != "$minor" ]; then
    create_python "3.$minor" "$WORK/python"
    PYTHON=$WORK/python/bin/python
  fi
fi

"$PYTHON" -m venv "$WORK/venv"
PATH=$WORK/venv/bin:$PATH
# CC=false makes the installation fail if it needs a C compiler.
CC=false pip install -q --no-compile -c "$ROOT/ci/constraints.txt" "ovnswap[kube,lab] @ $url" pytest hypothesis

mkdir -p "$WORK/project/checks"
cd "$WORK/project"
cp "$ROOT/ci/release/installed_checks.py" checks/test_installed.py
ovnswap --version
ovnswap init
pytest -q scenarios/
ovnswap gate runbooks.ours:remove --members 3 --runs 5 --replays 0
ovnswap rehearse replace kube-ovn-control-plane3 --with kube-ovn-control-plane4 --runs 10 --jobs 2
EXPECTED_BUILD=$build EXPECTED_VERSION=$VERSION pytest -q checks/
echo "passed: $build installation from $1"
