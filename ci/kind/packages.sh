#!/usr/bin/env bash
# Usage: ci/kind/packages.sh images RELEASE|ovn-ctl|python|network CLUSTER|stop
#
# Build everything that kind needs from packages, so that no image registry is required.
#
#   images   Start Docker if necessary, and create whatever is missing: the kind binary, a node image with Kubernetes
#            RELEASE (such as 1.20), a load balancer image and the base image of ovn-central.
#            Requires root, apt-get and micromamba.
#   ovn-ctl  Create the image kind.local/ovn-ctl:trixie, a base for the scripts in LAB_SCRIPTS. Run `images` first.
#   python   Create the image kind.local/python:trixie, a base for ovnswap's Dockerfile. Run `images` first.
#   network  Configure the pod network of CLUSTER. Run this again after a node restarts.
#   stop     Stop the Docker daemon that `images` started.
#
# Kubernetes comes from conda-forge, because Debian packages only its client. Everything else comes from Debian trixie.
# The cluster has no DNS and no storage provisioner.
#
# Warning: the kubelet sets kernel.panic, kernel.panic_on_oops and vm.overcommit_memory for the whole machine.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

# LAB_CACHE may contain the user's own files, so this script writes only to a subdirectory. Earlier releases wrote to
# LAB_CACHE itself, so their Debian root and their daemon's pidfile are still read from there.
CACHE=${LAB_CACHE:-/var/cache}
[ "$(basename "$CACHE")" = ovnswap-kind ] && WORK=$CACHE || WORK=$CACHE/ovnswap-kind
ROOT=$WORK/trixie PIDFILE=$WORK/dockerd.pid
if [ -n "${LAB_CACHE:-}" ] && [ -x "$CACHE/trixie/usr/bin/kind" ]; then
  [ -d "$ROOT" ] || ROOT=$CACHE/trixie
  [ -e "$PIDFILE" ] || PIDFILE=$CACHE/dockerd.pid
fi
PACKAGES=systemd-sysv,containerd,runc,containernetworking-plugins,iproute2,iptables,nftables,conntrack,ethtool,socat,kmod,procps
PACKAGES+=,ca-certificates,busybox-static,catatonit,etcd-server,haproxy,ovn-central,openvswitch-common,kind
CONTROL_PLANE=(kube-apiserver kube-controller-manager kube-scheduler kube-proxy)
BALANCER=docker.io/kindest/haproxy:v20230606-42a2262b # The image name that trixie's kind (0.27) expects.

die() { echo "packages: $1" >&2 && exit 1; }
has_image() { docker image inspect "$1" >/dev/null 2>&1; }
put() { install -D -m "${2:-644}" /dev/stdin "$TOP/$1"; }

import() { # import IMAGE INSTRUCTION...: create an image from the directory $TOP, and remove the directory
  local instructions=("${@:2}")
  tar -C "$TOP" -c . | docker import "${instructions[@]/#/--change=}" - "$1"
  rm -rf "$TOP"
}

bootstrap() { # bootstrap PACKAGES DIRECTORY: install Debian trixie from this machine's mirror
  # shellcheck disable=SC2016
  mmdebstrap --variant=minbase --include="$1" trixie "$2" \
    "$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | sed -n '\,/debian/$,p' | sed -n 1p)"
}

# Populate $TOP with busybox, the given files from the Debian root, and the libraries that they need.
copy_programs() {
  mkdir -p "$TOP"/{bin,tmp,run,etc,var,proc,sys,dev,usr/bin,usr/sbin}
  ln -s bin "$TOP/sbin"
  cp "$ROOT/usr/bin/busybox" "$TOP/bin/"
  chroot "$TOP" /bin/busybox --install -s /bin
  { printf '%s\n' "$@" && chroot "$ROOT" ldd "${@/#//}" 2>/dev/null | sed -nE 's,.*\s/([^ ]+) \(0x.*,\1,p' || true; } |
    sort -u | (cd "$ROOT" && xargs cp --parents -L -t "$TOP/")
}

# kind's nodes are privileged, so Docker requests every capability from runc. That fails in virtual machines where root
# lacks CAP_SYS_RESOURCE (bit 24). On those machines, a wrapper around runc removes that capability from the request.
start_docker() {
  local settings='{}'
  if (((0x$(awk '/^CapBnd/ {print $2}' /proc/self/status) >> 24 & 1) == 0)); then
    settings='{"default-runtime": "fewer", "runtimes": {"fewer": {"path": "'$WORK/runc'"}}}'
    TOP=$WORK put runc 755 <<'END'
#!/bin/sh
for word; do
  case $last in --bundle | -b) file=$word/config.json ;; --process | -p) file=$word ;; esac
  last=$word
done
[ ! -f "$file" ] || sed -i 's/"CAP_SYS_RESOURCE",//g; s/,"CAP_SYS_RESOURCE"//g' "$file"
exec runc "$@"
END
  fi
  echo "$settings" >"$WORK/daemon.json"
  setsid dockerd --config-file "$WORK/daemon.json" --pidfile "$WORK/dockerd.pid" >"$WORK/dockerd.log" 2>&1 </dev/null 8>&- 9>&- &
  timeout 120 sh -c 'until docker info >/dev/null 2>&1; do sleep 0.5; done' || die "Docker did not start within 120 s -> see $WORK/dockerd.log"
}

# Build one image for the whole control plane, and tag it with each name that kubeadm expects. This works because
# kubeadm's manifests specify the command. etcd skips fsync and has a long election timeout, because it would otherwise
# keep losing its leader on a busy machine.
control_plane() { # control_plane PROGRAMS VERSION
  local name names=(pause:1 etcd:3.5.16-0 "${CONTROL_PLANE[@]/%/:$2}")
  # shellcheck disable=SC2046
  copy_programs usr/bin/{catatonit,etcd,ip,kmod} usr/sbin/{conntrack,nft,xtables-nft-multi} etc/ssl/certs/ca-certificates.crt \
    $(cd "$ROOT" && echo usr/lib/*/xtables/*.so)
  for name in ip{,6}tables{,-save,-restore}; do ln -sf xtables-nft-multi "$TOP/usr/sbin/$name"; done
  install -D -t "$TOP/usr/local/bin" "${CONTROL_PLANE[@]/#/$1/}" # kube-proxy's manifest uses this absolute path.
  import kind.local/pause:1 'ENTRYPOINT ["/usr/bin/catatonit","-P"]' \
    'ENV ETCD_UNSAFE_NO_FSYNC=true ETCD_HEARTBEAT_INTERVAL=300 ETCD_ELECTION_TIMEOUT=3000'
  for name in "${names[@]}"; do docker tag kind.local/pause:1 "kind.local/$name"; done
  docker save -o "$SCRATCH/images.tar" "${names[@]/#/kind.local/}"
  docker rmi "${names[@]/#/kind.local/}"
}

node() { # node RELEASE
  local programs=$SCRATCH/kubernetes/bin version
  MAMBA_ROOT_PREFIX=$SCRATCH/mamba micromamba create -yq -p "${programs%/bin}" --override-channels -c conda-forge kubernetes-{server,node,client}="$1"
  version=$("$programs/kubeadm" version -o short)
  control_plane "$programs" "$version"
  cp -a "$ROOT" "$TOP"
  (cd "$TOP" && rm -rf etc/systemd/system/*.wants usr/lib/systemd/system/multi-user.target.wants usr/share/{doc,man,locale} \
    usr/bin/{etcd*,ovs*,ovn*,kind} usr/sbin/{haproxy,ovs*} usr/lib/python3*)
  cp -r "$(dirname "$0")/node/." "$TOP/"
  cp "$programs"/{kubeadm,kubelet,kubectl} "$TOP/usr/bin/"
  mv "$SCRATCH/images.tar" "$TOP/kind/"
  echo "$version" | put kind/version
  mkdir -p "$TOP"/etc/{kubernetes/manifests,cni/net.d}
  chroot "$TOP" systemctl enable containerd kind-images kubelet
  chroot "$TOP" systemctl mask getty.target console-getty.service systemd-logind.service {apt-daily,apt-daily-upgrade,dpkg-db-backup,fstrim}.timer
  import "kind.local/node:$1" 'ENV container=docker' 'ENTRYPOINT ["/usr/local/bin/entrypoint"]'
}

images() {
  [[ $1 =~ ^1\.[0-9]+(\.[0-9]+)?$ ]] || die "invalid Kubernetes release $1 -> use a version such as 1.34"
  [ "$(id -u)" = 0 ] || die "building images from packages requires root -> run as root, or set LAB_KUBERNETES='' to pull kind's images"
  command -v micromamba >/dev/null || die "micromamba not found -> install it: https://mamba.readthedocs.io"
  command -v mmdebstrap >/dev/null || { apt-get -q update && apt-get -q install -y --no-install-recommends mmdebstrap; }
  mkdir -p "$WORK"
  exec 9>"$WORK/lock" && flock 9
  SCRATCH=$WORK/scratch TOP=$WORK/scratch/top
  rm -rf "$SCRATCH" && mkdir "$SCRATCH"
  trap 'rm -rf "$SCRATCH"' EXIT
  if ! docker info >/dev/null 2>&1; then
    command -v dockerd >/dev/null || apt-get -q install -y --no-install-recommends docker.io iptables
    start_docker
  fi
  if [ ! -d "$ROOT" ]; then
    bootstrap $PACKAGES "$SCRATCH/root"
    mv "$SCRATCH/root" "$ROOT"
  fi
  command -v kind >/dev/null || install "$ROOT/usr/bin/kind" /usr/local/bin/
  # kind replaces this placeholder configuration. Its maxconn setting needs too many open files, so -n overrides it.
  if ! has_image $BALANCER; then
    copy_programs usr/sbin/haproxy
    printf 'defaults\n timeout client 5s\nfrontend none\n bind :6443\n' | put usr/local/etc/haproxy/haproxy.cfg
    import $BALANCER 'ENTRYPOINT ["/usr/sbin/haproxy","-W","-db","-n","4000","-f","/usr/local/etc/haproxy/haproxy.cfg"]'
  fi
  # Change this tag, here and in ci/lab.sh, whenever the contents change. Otherwise, Docker keeps the old image.
  if ! has_image kind.local/ovn:trixie-2; then
    # ovnswap's scripts need flock and GNU df. Kube-OVN's image has both, but busybox does not.
    copy_programs usr/sbin/ovsdb-server usr/bin/{ovsdb-tool,ovsdb-client,ovs-appctl,ovn-nbctl,ovn-sbctl,ovn-northd,flock,df} bin/bash
    (cd "$ROOT" && cp -r --parents usr/share/{ovn,openvswitch} "$TOP/")
    import kind.local/ovn:trixie-2 'CMD ["/bin/sh"]'
  fi
  has_image "kind.local/node:$1" || node "$1"
}

# Kube-OVN's scripts call ovn-ctl and Python, and use options of the GNU tools that busybox lacks.
ovn-ctl() {
  ! has_image kind.local/ovn-ctl:trixie || return 0
  [ -d "$ROOT" ] || die "$ROOT not found -> run ci/kind/packages.sh images RELEASE first"
  SCRATCH=$(mktemp -d "$WORK/ovn-ctl.XXXXXX")
  TOP=$SCRATCH/top
  trap 'rm -rf "$SCRATCH"' EXIT
  # shellcheck disable=SC2046
  copy_programs usr/sbin/ovsdb-server usr/bin/{ovsdb-tool,ovsdb-client,ovs-appctl,ovn-appctl,ovn-nbctl,ovn-sbctl,ovn-northd} \
    usr/bin/{flock,df,date,expr,install,nice,stat,timeout,tr,grep,sed,python3} bin/bash \
    $(cd "$ROOT" && echo usr/lib/python3.*/lib-dynload/_hashlib*.so)
  (cd "$ROOT" && cp -r --parents usr/share/{ovn,openvswitch} usr/lib/python3.* etc/{passwd,group} "$TOP/")
  import kind.local/ovn-ctl:trixie 'CMD ["/bin/sh"]'
}

# The image trusts the same certificate authorities as this machine, so that apt and pip can use the same mirrors.
python() {
  local authorities=etc/ssl/certs/ca-certificates.crt
  ! has_image kind.local/python:trixie || return 0
  mkdir -p "$WORK"
  SCRATCH=$(mktemp -d "$WORK/python.XXXXXX")
  TOP=$SCRATCH/top
  trap 'rm -rf "$SCRATCH"' EXIT
  bootstrap python3-venv,ca-certificates "$TOP"
  put $authorities <"/$authorities"
  import kind.local/python:trixie "ENV PIP_CERT=/$authorities" 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
}

# Instead of running a CNI daemon, give each node a static CNI configuration and routes to the other nodes' pod CIDRs.
network() {
  local nodes name range address other
  nodes=$(docker exec "$1-control-plane" kubectl --kubeconfig /etc/kubernetes/admin.conf get nodes -o \
    'jsonpath={range .items[*]}{.metadata.name} {.spec.podCIDR} {.status.addresses[0].address}{"\n"}{end}')
  while read -r name range address; do
    docker exec -i "$name" cp /dev/stdin /etc/cni/net.d/10-pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "ranges": [[{"subnet": "$range"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
    while read -r other _; do
      [ "$other" = "$name" ] || docker exec "$other" ip route replace "$range" via "$address" </dev/null
    done <<<"$nodes"
  done <<<"$nodes"
}

# Wait until the daemon has exited, because a new daemon cannot start while the old pidfile exists.
stop() {
  local daemon
  daemon=$(cat "$PIDFILE" 2>/dev/null) && [ "$(cat "/proc/$daemon/comm" 2>/dev/null)" = dockerd ] || return 0
  kill "$daemon" && timeout 60 tail --pid="$daemon" -f /dev/null
}

case ${1:-}/$# in
  images/2 | ovn-ctl/1 | python/1 | network/2 | stop/1) "$@" ;;
  *) sed -n '2,/^set/{/^set/!s/^# \{0,1\}//p}' "$0" >&2 && exit 2 ;;
esac
