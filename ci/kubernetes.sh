#!/usr/bin/env bash
# ci/kubernetes.sh: a real Kubernetes control plane and real clients, to hold the lab to. Needs micromamba and apt-get, and no root.
# Its programs go to ${OVNSWAP_KUBERNETES:-${XDG_CACHE_HOME:-~/.cache}/ovnswap/kubernetes}/bin; those that are there stay.
# Kubernetes is conda-forge's. etcd is Debian trixie's, as conda-forge's (3.4) can't stream lists.
set -euo pipefail

RELEASE=1.34.0
PLACE=${OVNSWAP_KUBERNETES:-${XDG_CACHE_HOME:-$HOME/.cache}/ovnswap/kubernetes}

get() { # get DIRECTORY PROGRAM PACKAGE...
  local directory=$1 program=$2
  shift 2
  [ -x "$directory/bin/$program" ] && return
  rm -rf "$directory"
  micromamba create -yq -p "$directory" --override-channels -c conda-forge "$@" || ! echo "micromamba could not get $*" >&2
}

get "$PLACE" etcd "kubernetes-server=$RELEASE" "kubernetes-client=$RELEASE"
if ! [ -x "$PLACE/bin/etcd" ]; then
  DEBIAN_PACKAGE=etcd-server DEBIAN_PROGRAMS=etcd OVNSWAP_ROOTS=$PLACE/debian "$(dirname "$0")/ovs-roots.sh" trixie
  ln -s ../debian/trixie/bin/etcd "$PLACE/bin/etcd"
fi
get "$PLACE/clients/oldest" kubectl kubernetes-client=1.20 kubernetes-helm=3
get "$PLACE/clients/middle" kubectl kubernetes-client=1.29 # conda-forge has none from 1.26 to 1.28
get "$PLACE/clients/newest" helm kubernetes-helm=4 k9s
