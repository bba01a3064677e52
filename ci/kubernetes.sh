#!/usr/bin/env bash
# Usage: ci/kubernetes.sh [all]
#
# Download a real Kubernetes control plane and real clients, which the tests compare with the lab. This requires
# micromamba and apt-get, but not root. With `all`, also download older API servers (1 GB more) and, if Go is installed,
# build a client-go controller (several minutes).
#
# The programs are installed in ${OVNSWAP_KUBERNETES:-${XDG_CACHE_HOME:-~/.cache}/ovnswap/kubernetes}/bin. Programs that
# already exist are kept. Kubernetes comes from conda-forge. etcd comes from Debian trixie, because conda-forge's
# version (3.4) does not support streaming lists. OVNSWAP_KUBERNETES must be a new or empty directory, or an earlier
# installation.
set -euo pipefail

RELEASE=1.34.0
INSTALL_DIR=${OVNSWAP_KUBERNETES:-${XDG_CACHE_HOME:-$HOME/.cache}/ovnswap/kubernetes}

install_program() { # install_program DIRECTORY PROGRAM PACKAGE...
  local directory=$1 program=$2
  shift 2
  [ -x "$directory/bin/$program" ] && return
  # Only the default directory is known to belong to ovnswap.
  [ -n "${OVNSWAP_KUBERNETES:-}" ] || rm -rf "$directory"
  if { [ -e "$directory" ] || [ -L "$directory" ]; } && ! rmdir "$directory" 2>/dev/null; then
    echo "cannot install $program in $directory (it may contain your files) -> set OVNSWAP_KUBERNETES to a new directory, or remove this one" >&2
    return 1
  fi
  micromamba create -yq -p "$directory" --override-channels -c conda-forge "$@" && return
  rm -rf "$directory" # It did not exist before, and an incomplete installation would block the next attempt.
  echo "micromamba failed to install $*" >&2
  return 1
}

if ! [ -x "$INSTALL_DIR/bin/etcd" ]; then
  install_program "$INSTALL_DIR" kube-apiserver "kubernetes-server=$RELEASE" "kubernetes-client=$RELEASE"
  DEBIAN_PACKAGE=etcd-server DEBIAN_PROGRAMS=etcd OVNSWAP_ROOTS=$INSTALL_DIR/debian "$(dirname "$0")/ovs-roots.sh" trixie
  [ -x "$INSTALL_DIR/bin/etcd" ] || ln -s ../debian/trixie/bin/etcd "$INSTALL_DIR/bin/etcd"
fi
install_program "$INSTALL_DIR/clients/oldest" kubectl kubernetes-client=1.20 kubernetes-helm=3
install_program "$INSTALL_DIR/clients/middle" kubectl kubernetes-client=1.29 # conda-forge has no client for 1.26 to 1.28.
install_program "$INSTALL_DIR/clients/newest" helm kubernetes-helm=4 k9s
[ "${1:-}" = all ] || exit 0

for older in 1.20 1.23 1.25 1.29 1.30 1.31 1.32 1.33; do # Keep in sync with tests/support/lab/real_kubernetes.py.
  install_program "$INSTALL_DIR/older/$older" kube-apiserver --no-deps "kubernetes-server=$older"
done
if command -v go >/dev/null && [ ! -x "$INSTALL_DIR/clients/go/members" ]; then
  install -D -m 644 "$(dirname "$0")/../tests/data/controllers/members.go" "$INSTALL_DIR/clients/go/members.go"
  cd "$INSTALL_DIR/clients/go"
  printf 'module members\ngo 1.27\nrequire k8s.io/client-go v0.38.0\n' >go.mod
  go mod tidy && CGO_ENABLED=0 go build
fi
