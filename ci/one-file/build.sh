#!/bin/sh
# Usage: ci/one-file/build.sh [x86_64|aarch64]
#
# Build dist/ovnswap-MACHINE, a single executable that contains ovnswap and Python. It runs on any Linux with glibc 2.28
# or newer, sh, tar and gzip. Either architecture can build for both. Requires micromamba, and Python 3.15 or newer with pip.
#
# The executable includes the compiled simulator, except in a cross build. Set WHEEL to include an existing wheel for
# Python 3.15 instead of building one.
set -eu
cd "$(dirname "$0")/../.."
machine=${1:-$(uname -m)}
case $machine in x86_64) platform=linux-64 ;; *) platform=linux-$machine ;; esac
python=python3
[ ! -x .venv/bin/python ] || python=.venv/bin/python
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
tree=$work/tree
lib=$tree/lib/python3.15

# Use conda-forge's Python, because it is built for an old glibc and is relocatable.
micromamba create -yq -p "$work/conda" --platform "$platform" --override-channels -c conda-forge python=3.15
mkdir -p "$tree/bin" "$tree/lib" dist
cp "$work/conda/bin/python3.15" "$tree/bin/"
strip "$tree/bin/python3.15" || echo "warning: cannot strip Python, which adds 10 MB" >&2 # This fails in a cross build.
for name in bz2 crypto expat ffi gcc_s lzma ssl uuid z; do cp -P "$work/conda/lib/lib$name".so.* "$tree/lib/"; done
cp -R "$work/conda/lib/python3.15" "$lib"
(cd "$lib" && rm -rf site-packages test idlelib tkinter turtledemo ensurepip pydoc_data config-* && cd lib-dynload &&
  rm -f readline* _curses* _sqlite3* _tkinter* _test* _zstd* _decimal*)

# Copy the licenses of the conda-forge packages. Those of the Python packages are already in site-packages.
"$python" - "$work/conda/conda-meta" "$tree/licenses" <<'END'
import json, shutil, sys
from pathlib import Path

BUNDLED = "python bzip2 openssl libexpat libffi libgcc liblzma libuuid libzlib".split()
for package in map(json.loads, (path.read_text() for path in Path(sys.argv[1]).glob("*.json"))):
    if package["name"] in BUNDLED:
        unpacked = Path(package["extracted_package_dir"])
        texts = next(place for name in ("info", "share") if (place := unpacked / name / "licenses").is_dir())
        shutil.copytree(texts, Path(sys.argv[2], package["name"]))
END
cp /usr/share/common-licenses/GPL-3 "$tree/licenses/libgcc/" || echo "warning: cannot include the text of GPL-3.0, on which libgcc's license is based" >&2

# Install ovnswap and its dependencies, using wheels that support glibc 2.28. jq has none for an older glibc.
if [ -n "${WHEEL:-}" ]; then
  cp "$WHEEL" "$work/"
elif [ "$machine" = "$(uname -m)" ]; then
  ci/release/compiled.sh 3.15 "$work"
else
  echo "warning: a cross build cannot compile the simulator, so rehearsals will be slower" >&2
  OVNSWAP_BUILD=pure "$python" -m pip wheel -q --no-deps -w "$work" .
fi
"$python" -m pip install -q --no-compile --target "$lib/site-packages" --only-binary=:all: --python-version 3.15 \
  --platform "manylinux2014_$machine" --platform "manylinux_2_17_$machine" --platform "manylinux_2_26_$machine" \
  --platform "manylinux_2_28_$machine" "$(echo "$work"/ovnswap-*.whl)[kube,lab]"
rm -rf "$lib/site-packages/bin" "$lib/site-packages/kubernetes/aio" # ovnswap does not use the asyncio copy of the client.
printf 'from harness.__main__ import main\n\nif __name__ == "__main__":\n    main()\n' >"$tree/ovnswap"
# Omitting the bytecode halves the size. Python regenerates it on the first run, which takes 0.3 s.
find "$tree" -name __pycache__ -prune -exec rm -rf {} +

tar -c -C "$tree" --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 . | gzip -n >"$work/archive"
id=$(sha256sum <"$work/archive" | cut -c1-16)
head=ci/one-file/head.sh
sed "s/@ID@/$id/; s/@LINES@/$(($(wc -l <$head) + 1))/" $head | cat - "$work/archive" >"dist/ovnswap-$machine"
chmod +x "dist/ovnswap-$machine"
ls -l "dist/ovnswap-$machine"
