#!/bin/sh
# Usage: ci/one-file/smoke.sh FILE
#
# Test the one-file build in a sandbox that has only busybox and glibc 2.28, as in RHEL 8. To also test it
# against a simulated API server, run: ovnswap lab --speed 5 -- ci/one-file/smoke.sh FILE
#
# The test fails if rehearsals do not use the compiled simulator. Set PURE=1 for the result of a cross build.
# Requires micromamba, bubblewrap and a static busybox (Debian: busybox-static).
set -eu
file=$(realpath "$1")
cd "$(dirname "$0")/../.."
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
trap 'exit 130' INT TERM HUP
case $(uname -m) in x86_64) libc=sysroot_linux-64 ;; *) libc=sysroot_linux-$(uname -m) ;; esac
micromamba create -yq -p "$old/conda" --override-channels -c conda-forge "$libc=2.28"
mkdir -p "$old/bin" "$old/etc" "$old/root" "$old/tmp"
mv "$old"/conda/*/sysroot/lib64 "$old/lib64"
rm -rf "$old/conda"
[ "$(uname -m)" = x86_64 ] || ln -s lib64 "$old/lib"
cp "${BUSYBOX:-$(command -v busybox)}" "$old/bin/busybox"
for name in $("$old/bin/busybox" --list | grep -vx busybox); do ln -s busybox "$old/bin/$name"; done
cp "$file" "$old/bin/ovnswap"
cp tests/data/transcripts/clusters/version-1.txt "$old/root/cluster.txt"
cp tests/data/runbooks/steps.md "$old/root/"

OVNSWAP_UNPACK=$old/here "$file" --version # Also test with this machine's sh and tar, which differ from busybox's.
rm -rf "$old/here"

inside() {
  bwrap --bind "$old" / --proc /proc --dev /dev --tmpfs /dev/shm --unshare-pid --die-with-parent --chdir /root \
    --clearenv --setenv PATH /bin --setenv HOME /root --setenv PURE "${PURE:-0}" /bin/sh -ec "$1"
}
inside 'ovnswap --version
  ovnswap status cluster.txt
  ovnswap plan remove kube-ovn-control-plane2 cluster.txt -f plan.json
  ovnswap check remove kube-ovn-control-plane2 cluster.txt
  ovnswap lint steps.md >/dev/null || [ $? = 1 ]
  ovnswap rehearse plan.json cluster.txt --runs 3 --jobs 2 2>progress.txt || { cat progress.txt; exit 1; }
  grep "compiled simulator" progress.txt || [ "$PURE" = 1 ]
  older=/root/.cache/ovnswap/0123456789abcdef-0
  rm -r /root/.cache/ovnswap/* && mkdir "$older" && touch "$older/ovnswap" && touch -d 2020-01-01 "$older"
  ovnswap --version && [ ! -e "$older" ]'

if [ -n "${OVNSWAP_LAB:-}" ]; then
  cp "$KUBECONFIG" "$old/root/kubeconfig"
  inside "export OVNSWAP_BACKEND=kube OVNSWAP_KUBECONFIG=kubeconfig OVNSWAP_CONTEXT=$OVNSWAP_CONTEXT OVNSWAP_ALLOW_CLUSTER=$OVNSWAP_ALLOW_CLUSTER
    ovnswap status
    ovnswap apply replace kube-ovn-control-plane2 --with kube-ovn-control-plane4 -y
    ovnswap verify"
fi
