#!/usr/bin/env bash
# Write ci/constraints.txt, which pins every development dependency for all supported Python versions and platforms.
# Existing pins stay if they are still valid. With UPGRADE=1, all packages move to their newest versions.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ ! -x .make/uv/bin/uv ]; then
  .venv/bin/python -m pip install --quiet --disable-pip-version-check --upgrade --target .make/uv uv
fi
options=(--quiet --universal --python .venv/bin/python --python-version 3.15 --all-extras --no-annotate)
[ "${UPGRADE:-}" != 1 ] || options+=(--upgrade)
.make/uv/bin/uv pip compile "${options[@]}" --custom-compile-command "make lock" --output-file ci/constraints.txt \
  pyproject.toml ci/requirements-nightly.txt
