#!/usr/bin/env bash
# Usage: ci/release/pure.sh DIRECTORY
#
# Build the sdist in DIRECTORY, and then the pure Python wheel from that sdist. Requires Python 3.15 or newer.
set -euo pipefail
# shellcheck source=ci/release/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 1 ] || usage
mkdir -p "$1"

"$PYTHON" -m venv "$WORK/venv"
"$WORK/venv/bin/pip" install -q build
OVNSWAP_BUILD=pure "$WORK/venv/bin/python" -m build --quiet --outdir "$1" "$ROOT"
