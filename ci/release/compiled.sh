#!/usr/bin/env bash
# Usage: ci/release/compiled.sh PYTHON_VERSION DIRECTORY [SDIST]
#
# Build the compiled wheel for one Python version, such as 3.15, in DIRECTORY. The source is SDIST, or else this checkout.
# The wheel runs on any Linux with glibc 2.17 or newer. Requires micromamba, which provides Python and the compiler.
set -euo pipefail
# shellcheck source=ci/release/common.sh
. "$(dirname "$0")/common.sh"
[[ $# =~ ^[23]$ && $1 =~ ^3\.[0-9]+$ ]] || usage
source=$(realpath -e "${3:-$ROOT}")
machine=$(uname -m)
platform=linux-${machine/x86_64/64}

create_python "$1" "$WORK/conda" pip "gcc_impl_$platform" "sysroot_$platform=2.17" patchelf
PATH=$WORK/conda/bin:$PATH
compiler=$machine-conda-linux-gnu-gcc

# Replace the linker command of conda-forge's Python, which would add the temporary directory to the library search path.
OVNSWAP_BUILD=compiled CC=$compiler LDSHARED="$compiler -shared -s" \
  python -m pip wheel -q --no-deps --no-cache-dir --build-constraint "$ROOT/ci/constraints.txt" -w "$WORK/wheel" "$source"

# auditwheel sets the manylinux tag, and fails if an extension needs a newer C library.
python -m pip install -q auditwheel
auditwheel repair --plat "manylinux_2_17_$machine" --only-plat -w "$2" "$WORK"/wheel/*.whl
