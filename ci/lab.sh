#!/usr/bin/env bash
# Usage: ci/lab.sh up|ensure|reset|create|prepare|ready|status|down|config|describe|kubernetes
#
# Manage a kind cluster with real ovn-central pods. Requires Docker.
#
# Commands:
#   up       Create whatever is missing (images, cluster, ovn-central), and wait until nb and sb have all their voters.
#   ensure   Like `up`, but reinstall ovn-central if it is unhealthy or was installed with other chart settings.
#   reset    Like `up`, but always reinstall ovn-central. This resets the node labels and deletes the databases.
#   create   Create the images and the cluster if they are missing, but do not install ovn-central.
#   prepare  Start Docker and build the images if necessary. Print the node image, or an empty line for kind's default.
#   ready    Exit with code 0 if Docker is running and has the node image. Nothing is started, pulled or built.
#   status   Show the nodes, the pods and each member's Raft status. Exit with code 0 if all members are voters.
#   down     Remove the cluster, the lab's ovn-central images and the files that the lab created.
#   config   Print the kind configuration.
#   describe Check that the selected chart and local image are available, and print the chart settings.
#   kubernetes
#            Print the Kubernetes release whose images are built from packages, or an empty line if images are pulled.
#
# Environment variables:
#   LAB_NAME            The name of the cluster (default: ovnswap-lab).
#   LAB_DIR             The directory for the kubeconfig, kubectl and logs (default: .make/lab/$LAB_NAME). In any other
#                       directory, the lab uses the subdirectory .ovnswap-kind-$LAB_NAME, and adds the links kubeconfig,
#                       kubectl and log if those names are free. It does not change or delete your files.
#   LAB_MEMBERS         The number of ovn-central members (default: 3).
#   LAB_SPARES          The number of spare nodes (default: 1).
#   LAB_CONTROL_PLANES  The number of control plane nodes. The default of 3 keeps etcd's quorum when a node is lost.
#                       1 uses fewer resources, and is the default with LAB_IPV6 if the images are built from packages.
#   LAB_KUBERNETES      The Kubernetes release, such as 1.20, for which ci/kind/packages.sh builds images. If it is empty,
#                       kind's own images are pulled. The default is the release of the existing cluster, or else 1.34
#                       when running as root with micromamba, unless the chart needs an image registry anyway.
#   LAB_NODE_IMAGE      The image of the kind nodes.
#   LAB_KIND            The kind binary (default: kind on PATH, or else the one that ovnswap downloaded for this lab).
#   LAB_INSTALL         "lab" (default) is the offline image: Debian's OVN with the lab's own start script, without a data
#                       plane. "kube-ovn" installs the real Helm chart, and requires helm and the openvswitch kernel
#                       module. LAB_CHART, LAB_CHARTS, LAB_VALUES and LAB_IMAGE each imply "kube-ovn".
#   LAB_CHART           "v1" (default), "v2", or the path of a local chart.
#   LAB_CHARTS          The URL of another chart repository.
#   LAB_VALUES          A values file for the chart.
#   LAB_IMAGE           A Kube-OVN image in the local Docker, to use instead of the published image.
#   LAB_RELEASE         The Kube-OVN release to emulate or install. For pytest and ovnswap, it implies "kube-ovn" unless
#                       LAB_SCRIPTS is set.
#   LAB_PLACEMENT       How ovn-central selects its nodes: "selector" or "affinity" (default: as in the release's chart).
#   LAB_NAMESPACE       The namespace of ovn-central (default: kube-system).
#   LAB_SSL             Set to 1 to use TLS for Raft, the clients and northd.
#   LAB_IPV6            Set to 1 to create an IPv6-only cluster.
#   LAB_VERSION_COMPATIBILITY
#                       The value of OVN_VERSION_COMPATIBILITY in the "lab" installation (chart v2 sets 25.03).
#   LAB_SCRIPTS         A directory whose start-db.sh and other scripts replace the lab's. Use dist/images in a clone of
#                       Kube-OVN that is checked out at LAB_RELEASE. The leader checker is still the lab's.
#   LAB_BASE            The base of the offline image (default: Debian's OVN). For LAB_SCRIPTS, it also needs ovn-ctl,
#                       python3, GNU coreutils, grep and sed.
set -euo pipefail
absolute() { [[ -z $1 || $1 = /* ]] && echo "$1" || echo "$PWD/$1"; }
CHART=${LAB_CHART:-v1} VALUES=$(absolute "${LAB_VALUES:-}") LOCAL_IMAGE=${LAB_IMAGE:-}
[[ $CHART = v[12] ]] || CHART=$(absolute "$CHART")
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

NAME=${LAB_NAME:-ovnswap-lab} MEMBERS=${LAB_MEMBERS:-3} SPARES=${LAB_SPARES:-1}
PLACEMENT=${LAB_PLACEMENT:-} TLS=${LAB_SSL:-} IPV6=${LAB_IPV6:-} NAMESPACE=${LAB_NAMESPACE:-kube-system}
SCRIPTS=${LAB_SCRIPTS:-}
KIND=${LAB_KIND:-kind}

say() { printf 'lab: %s\n' "$*" >&2; }
die() { say "$1" && exit 1; }
kind() { command "$KIND" "$@"; }
# In the pipelines of this script, grep must read all of its input. With -q, -m1 or head, the preceding command can get
# SIGPIPE, and pipefail would then report a failure.
cluster_exists() { kind get clusters 2>/dev/null | grep -x "$NAME" >/dev/null; }

# shellcheck source=ci/kind/directory.sh
source ci/kind/directory.sh
[ -n "${LAB_KIND:-}" ] || type -P kind >/dev/null || [ ! -x "$DIR/kind" ] || KIND=$DIR/kind
[ $# = 0 ] || adopt_earlier_lab

CHART_SETTINGS=${LAB_CHART:-}$VALUES$LOCAL_IMAGE
[ -n "$CHART_SETTINGS${LAB_CHARTS:-}" ] && INSTALL=${LAB_INSTALL:-kube-ovn} || INSTALL=${LAB_INSTALL:-lab}
[ $EUID = 0 ] && command -v micromamba >/dev/null && KUBERNETES=1.34 || KUBERNETES=''
[ "$INSTALL" = lab ] || [ -n "$LOCAL_IMAGE" ] || KUBERNETES=''
KUBERNETES=${LAB_KUBERNETES-$(cat "$DIR/kubernetes" 2>/dev/null || echo $KUBERNETES)}
NODE_IMAGE=${LAB_NODE_IMAGE:-${KUBERNETES:+kind.local/node:$KUBERNETES}} # If this is empty, kind uses its default image.
# With several IPv6 control planes, kind 0.27 configures the load balancer with "bind :::6443;", which haproxy 3.0 rejects.
[ -n "$IPV6" ] && [ -n "$KUBERNETES" ] && CONTROL_PLANES=1 || CONTROL_PLANES=3
CONTROL_PLANES=${LAB_CONTROL_PLANES:-$CONTROL_PLANES}
# `make regenerate` copies this value from harness.cluster.spec.TODAY, so that commands such as `down` do not need Python.
DEFAULT_RELEASE=v1.17.6
RELEASE=${LAB_RELEASE:-$DEFAULT_RELEASE}
IMAGE=ovnswap.local/ovn-central:$RELEASE
CONFIG=$DIR/kubeconfig
[ "$INSTALL" = kube-ovn ] && STARTUP_TIMEOUT=900 || STARTUP_TIMEOUT=240 # The chart needs extra time to pull its images.
PYTHON=${LAB_PYTHON:-.venv/bin/python} # The kind backend passes its own interpreter, which can import fake_kube.
[ -x "$PYTHON" ] || PYTHON=python3
PROGRESS_INTERVAL=30
if [ "$INSTALL" = kube-ovn ]; then # These ranges must match ci/kind/values.
  POD_RANGE=10.16.0.0/16 SERVICE_RANGE=10.96.0.0/12 JOIN_RANGE=100.64.0.0/16
elif [ -n "$IPV6" ]; then # The offline image uses kind's default ranges.
  POD_RANGE=fd00:10:244::/56 SERVICE_RANGE=fd00:10:96::/112 JOIN_RANGE=''
else
  POD_RANGE=10.244.0.0/16 SERVICE_RANGE=10.96.0.0/16 JOIN_RANGE=''
fi

quiet() { "$@" >>"$DIR/log" 2>&1 </dev/null || { tail -n 20 "$DIR/log" >&2 && die "command failed: $* -> see $DIR/log"; }; }
has_kind() { type -P "$KIND" >/dev/null; }
kc() { "$DIR/kubectl" --kubeconfig "$CONFIG" --request-timeout=20s "$@"; }

# shellcheck source=ci/kind/chart.sh
source ci/kind/chart.sh

config() {
  local i networking=()
  [ "$INSTALL" = lab ] || networking+=("podSubnet: $POD_RANGE" "serviceSubnet: $SERVICE_RANGE")
  [ "$INSTALL" = lab ] && [ -z "$KUBERNETES" ] || networking+=('disableDefaultCNI: true')
  [ -z "$IPV6" ] || networking+=('ipFamily: ipv6' 'apiServerAddress: 127.0.0.1')
  printf 'kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n'
  [ ${#networking[@]} = 0 ] || (IFS=, && echo "networking: {${networking[*]}}")
  if [ -n "$KUBERNETES" ]; then # The node image contains all other images, and ci/kind/packages.sh configures the pod network.
    cat <<EOF
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  imageRepository: kind.local
  etcd: {local: {imageTag: 3.5.16-0}}
  dns: {imageTag: "1"}
- |
  kind: InitConfiguration
  skipPhases: [preflight, addon/coredns]
- |
  kind: KubeletConfiguration
  cgroupDriver: cgroupfs
EOF
  fi
  echo 'nodes:'
  for ((i = 1; i <= MEMBERS + SPARES; i++)); do
    [ $i -le "$CONTROL_PLANES" ] && [ $i -le "$MEMBERS" ] && echo '- role: control-plane' || echo '- role: worker'
  done
}

# -- images ------------------------------------------------------------------------------------------------------------

docker_is_up() { command -v docker >/dev/null && timeout 30 docker info >/dev/null 2>&1; }
has_image() { docker image inspect "$1" >/dev/null 2>&1; }

ensure_docker() {
  require_same_install
  echo "$KUBERNETES" >"$DIR/kubernetes"
  if [ -n "$KUBERNETES" ] && ! ready; then
    say "building the images for kind (this takes several minutes the first time)"
    docker_is_up || touch "$DIR/started-docker"
    quiet ci/kind/packages.sh images "$KUBERNETES"
  fi
  docker_is_up || die "Docker is not available -> start it, or install it (Debian: sudo apt-get install docker.io)"
  has_kind || die "kind not found -> install it: https://kind.sigs.k8s.io/docs/user/quick-start/#installation"
}

# The two installations need different pod networks, which are chosen when the cluster is created.
require_same_install() {
  local existing
  existing=$(cat "$DIR/install" 2>/dev/null) || existing=$INSTALL
  [ "$existing" = "$INSTALL" ] || ! cluster_exists ||
    die "cluster $NAME was created for LAB_INSTALL=$existing -> delete it (kind delete cluster --name $NAME), or set another LAB_NAME"
  echo "$INSTALL" >"$DIR/install"
}

ready() {
  docker_is_up && has_kind || return 1
  [ -z "$KUBERNETES" ] || has_image kind.local/ovn:trixie-2 || return 1
  docker images -q "${NODE_IMAGE:-kindest/node}" | grep . >/dev/null
}

ensure_base_image() { # Print the name of the offline image's base, and build that image if it is missing.
  if [ -n "${LAB_BASE:-}" ]; then
    echo "$LAB_BASE"
  elif [ -z "$KUBERNETES" ]; then
    has_image ovnswap.local/ovn-base:trixie || quiet docker build -t ovnswap.local/ovn-base:trixie -f ci/kind/image/base.Dockerfile ci/kind/image
    echo ovnswap.local/ovn-base:trixie
  elif [ -n "$SCRIPTS" ]; then
    quiet ci/kind/packages.sh ovn-ctl
    echo kind.local/ovn-ctl:trixie
  else
    echo kind.local/ovn:trixie-2
  fi
}

build_image() {
  local base context=$DIR/image
  base=$(ensure_base_image)
  say "building the offline image for $RELEASE"
  rm -rf "$context"
  cp -r ci/kind/image "$context"
  "$PYTHON" ci/kind/release_rules.py "$RELEASE" >"$context/profile.sh"
  cp "$DIR/kubectl" "$context/kubectl"
  quiet docker build --build-arg "BASE=$base" -t "$IMAGE" "$context"
  if [ -n "$SCRIPTS" ]; then
    mkdir "$context/scripts"
    find "$SCRIPTS/" -maxdepth 1 \( -name '*.sh' -o -name '*.py' \) -exec cp -t "$context/scripts" {} +
    quiet docker build --build-arg "BASE=$IMAGE" -t "$IMAGE" -f "$context/scripts.Dockerfile" "$context"
  fi
  rm -rf "$context"
}

# Load the image into the nodes. Skip this if they already have it, because it takes 30 seconds on a busy machine.
load_image() {
  local loaded
  loaded=$(docker inspect -f '{{.Id}}' "$IMAGE" $(nodes))
  [ "$loaded" != "$(cat "$DIR/loaded" 2>/dev/null)" ] || return 0
  say "loading $IMAGE into the nodes"
  if needs_single_platform_archive; then
    quiet docker save --platform "$(docker version -f '{{.Server.Os}}/{{.Server.Arch}}')" -o "$DIR/image.tar" "$IMAGE"
    quiet kind load image-archive "$DIR/image.tar" --name "$NAME"
    rm -f "$DIR/image.tar"
  else
    quiet kind load docker-image "$IMAGE" --name "$NAME"
  fi
  echo "$loaded" >"$DIR/loaded"
}

# With Docker's containerd image store, a pulled image lists every platform but contains only one. kind imports all listed
# platforms, and fails with "content digest not found". Older Docker releases cannot save a single platform.
needs_single_platform_archive() {
  docker info -f '{{.DriverStatus}}' | grep -F io.containerd.snapshotter >/dev/null &&
    docker save --help | grep -e --platform >/dev/null
}

# Copy kubectl from a node, so that its version matches the cluster and the user does not have to install it.
copy_kubectl() {
  [ -x "$DIR/kubectl" ] || docker cp "$NAME-control-plane:/usr/bin/kubectl" "$DIR/kubectl" >/dev/null
}

# -- the cluster -------------------------------------------------------------------------------------------------------

nodes() { # Print the node names in order: control-plane, control-plane2, ..., worker, worker2, ...
  kind get nodes --name "$NAME" 2>/dev/null | grep -v external | sort -V
}

members() { nodes | sed -n "1,${MEMBERS}p"; }

ensure_cluster() {
  if cluster_exists; then
    recover_nodes
    [ -s "$CONFIG" ] || kind export kubeconfig --name "$NAME" --kubeconfig "$CONFIG" 2>>"$DIR/log"
  else
    say "creating cluster $NAME"
    config >"$DIR/kind.yaml"
    create_cluster ${NODE_IMAGE:+--image "$NODE_IMAGE"}
  fi
  install_local_routes
  copy_kubectl
  [ "$INSTALL" = lab ] || return 0 # With the chart, the nodes become Ready once Kube-OVN is installed as their CNI.
  [ -z "$KUBERNETES" ] || quiet ci/kind/packages.sh network "$NAME"
  wait_until 180 "all nodes to be Ready" all_nodes_ready
}

# Keep traffic to Service and pod addresses off the default route of each node, also after the node reboots.
install_local_routes() {
  local node script=/kind/local-routes.sh
  for node in $(nodes); do
    quiet docker cp ci/kind/local-routes.sh "$node:$script"
    quiet docker exec "$node" sh "$script" install "$SERVICE_RANGE" "$POD_RANGE" ${JOIN_RANGE:+"$JOIN_RANGE"}
  done
}

# Try up to three times. kind picks a free port for each control plane before Docker binds it, so another node or process
# can take the port first. kind removes its nodes when it fails.
create_cluster() {
  local can_retry
  for can_retry in 1 2 ''; do
    kind create cluster --name "$NAME" --config "$DIR/kind.yaml" --kubeconfig "$CONFIG" "$@" >"$DIR/create" 2>&1 </dev/null && break
    [ -n "$can_retry" ] && grep -E 'port is already allocated|address already in use' "$DIR/create" >/dev/null ||
      { tail -n 20 "$DIR/create" >&2 && die "kind create cluster failed -> see $DIR/create"; }
    say "a port was already in use; retrying"
  done
}

# Undo injected faults: start stopped containers, unpause paused ones and remove the rules that drop packets.
recover_nodes() {
  local node state
  for node in $(kind get nodes --name "$NAME"); do
    state=$(docker inspect -f '{{.State.Status}}' "$node")
    [ "$state" != paused ] || docker unpause "$node" >/dev/null
    [ "$state" != exited ] || docker start "$node" >/dev/null
    docker exec "$node" nft delete table inet ovnswap >/dev/null 2>&1 || true
  done
}

all_nodes_ready() { [ "$(kc get nodes --no-headers | awk '$2 ~ /^Ready/' | wc -l)" = $((MEMBERS + SPARES)) ]; }

wait_until() { # wait_until SECONDS WHAT COMMAND...
  local started=$SECONDS reported=$SECONDS deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@" 2>/dev/null; do
    [ $SECONDS -lt $deadline ] || { kc get pods -n "$NAMESPACE" -o wide >&2 || true; die "timed out waiting for $what"; }
    if [ $((SECONDS - reported)) -ge $PROGRESS_INTERVAL ]; then
      reported=$SECONDS
      say "waiting for $what ($((SECONDS - started)) s)$(describe_unready_pods)"
    fi
    sleep 1
  done
}

describe_unready_pods() {
  kc get pods -n "$NAMESPACE" --no-headers 2>/dev/null | awk '
    { split($2, containers, "/") }
    containers[1] != containers[2] && $3 != "Completed" { printf "%s %s (%s)", count++ ? "," : "; not Ready:", $1, $3 }' || true
}

# -- ovn-central -------------------------------------------------------------------------------------------------------

address_of() {
  local field=IPAddress
  [ -z "$IPV6" ] || field=GlobalIPv6Address
  docker inspect -f "{{range .NetworkSettings.Networks}}{{.$field}}{{end}}" "$1"
}

node_ips() {
  local node ips=''
  for node in $(members); do
    ips+=,$(address_of "$node")
  done
  echo "${ips#,}"
}

install() {
  local node
  for node in $(members); do
    quiet kc label node "$node" kube-ovn/role=master --overwrite
  done
  if [ "$INSTALL" = kube-ovn ]; then
    install_chart
  else
    install_lab
  fi
}

install_lab() {
  local version
  build_image
  load_image
  select_raft_mode
  version=$(kc version -o json | sed -n '/serverVersion/,$p' | sed -nE 's/.*"gitVersion": "v([0-9]+\.[0-9]+).*/\1/p')
  "$PYTHON" ci/kind/manifests.py --image "$IMAGE" --release "$RELEASE" --kubernetes "$version" --node-ips "$(node_ips)" \
    --namespace "$NAMESPACE" ${PLACEMENT:+--placement "$PLACEMENT"} ${TLS:+--ssl} \
    --version-compatibility "${LAB_VERSION_COMPATIBILITY:-}" >"$DIR/manifests.json"
  kc get namespace "$NAMESPACE" >/dev/null 2>&1 || quiet kc create namespace "$NAMESPACE"
  quiet kc delete secret kube-ovn-tls -n "$NAMESPACE" --ignore-not-found
  if [ -n "$TLS" ]; then
    create_certificates
    quiet kc create secret generic kube-ovn-tls -n "$NAMESPACE" --from-file="$DIR/tls"
  else
    rm -rf "$DIR/tls"
  fi
  quiet kc apply -f "$DIR/manifests.json"
}

# Since v1.17, a new installation with one address runs standalone databases. An empty Raft header makes the start script
# bootstrap a cluster instead, like the one that a user has after an upgrade or a removal.
select_raft_mode() {
  [ "$MEMBERS" = 1 ] || return 0
  "$PYTHON" ci/kind/release_rules.py "$RELEASE" | grep -x SELECTS_MODE_BY_FILES=1 >/dev/null || return 0
  quiet docker exec "$(members)" sh -c 'mkdir -p /etc/origin/ovn && cd /etc/origin/ovn && touch ovnnb_db.hdr ovnsb_db.hdr'
}

# Create a CA and one certificate that all servers and clients share, as in Kube-OVN's kube-ovn-tls secret.
create_certificates() {
  local at=$DIR/tls
  command -v openssl >/dev/null || die "openssl not found (LAB_SSL requires it) -> install it (Debian: sudo apt-get install openssl)"
  [ ! -s "$at/cert" ] || return 0
  rm -rf "$at" && mkdir -p "$at"
  quiet openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj "/CN=ovnswap lab authority" \
    -keyout "$DIR/authority-key" -out "$at/cacert"
  quiet openssl req -newkey rsa:2048 -nodes -subj "/CN=ovn" -keyout "$at/key" -out "$DIR/request"
  quiet openssl x509 -req -in "$DIR/request" -CA "$at/cacert" -CAkey "$DIR/authority-key" -set_serial 1 -days 3650 -out "$at/cert"
  rm -f "$DIR/authority-key" "$DIR/request"
}

# Remove the workloads before deleting the database files, so that no pod restarts on a cleared node. A leftover server
# would pass the old cluster ID to the servers that join later.
uninstall() {
  local node namespace
  [ "$INSTALL" = lab ] || uninstall_chart
  for namespace in $(printf '%s\n' $(installed_namespaces) "$NAMESPACE" | sort -u); do
    NAMESPACE=$namespace uninstall_from_namespace
  done
  for node in $(nodes); do
    quiet kc label node "$node" kube-ovn/role-
    quiet kc uncordon "$node"
    wait_until 60 "the ovn-central servers on $node to exit" has_no_servers "$node"
    docker exec "$node" sh -c 'rm -rf /etc/origin/ovn /etc/origin/ovn.copy /etc/origin/ovn.removed-* /run/ovn /var/log/ovn'
  done
}

installed_namespaces() { kc get deployments -A --field-selector metadata.name=ovn-central -o 'jsonpath={.items[*].metadata.namespace}'; }

uninstall_from_namespace() {
  if kc get deployment/ovn-central -n "$NAMESPACE" >/dev/null 2>&1; then
    kc rollout resume deployment/ovn-central -n "$NAMESPACE" >/dev/null 2>&1 || true
    quiet kc scale deployment/ovn-central -n "$NAMESPACE" --replicas=0
    wait_until 60 "ovn-central to be scaled down" is_scaled_down
  fi
  quiet kc delete pods -n "$NAMESPACE" -l 'app in (ovn-central,kube-ovn-controller,ovs,ovnswap-files)' --force --grace-period=0 --ignore-not-found
  quiet kc delete deployment/ovn-central deployment/kube-ovn-controller daemonset/ovs-ovn -n "$NAMESPACE" --ignore-not-found
  quiet kc delete lease -n "$NAMESPACE" ovnswap --ignore-not-found
}

is_scaled_down() { [[ $(kc get replicaset -n "$NAMESPACE" -l app=ovn-central -o 'jsonpath={.items[*].spec.replicas}') != *[1-9]* ]]; }
has_no_servers() { ! docker exec "$1" sh -c 'cat /proc/[0-9]*/comm 2>/dev/null' | grep -E '^(ovsdb-server|ovn-northd)$' >/dev/null; }

pods() { kc get pods -n "$NAMESPACE" -l app=ovn-central --field-selector status.phase=Running -o name; }

raft_status() { # raft_status POD DB SCHEMA
  kc exec -n "$NAMESPACE" "$1" -c ovn-central -- ovs-appctl -T 5 -t "/var/run/ovn/ovn$2_db.ctl" cluster/status "$3" 2>&1
}

is_healthy() {
  local pod text count=0 db
  [ "$(kc get pods -n "$NAMESPACE" -l 'app in (ovn-central,kube-ovn-controller,ovs,kube-ovn-cni)' --no-headers | grep -cv ' 1/1 ')" = 0 ] || return 1
  for pod in $(pods); do
    for db in 'nb OVN_Northbound' 'sb OVN_Southbound'; do
      # shellcheck disable=SC2086
      text=$(raft_status "$pod" $db) || return 1
      grep -q '^Status: cluster member' <<<"$text" || return 1
      ! grep -q '^Leader: unknown' <<<"$text" || return 1
      [ "$(sed -n '/^Servers:/,$p' <<<"$text" | grep -c ' at ')" = "$MEMBERS" ] || return 1
    done
    count=$((count + 1))
  done
  [ $count = "$MEMBERS" ]
}

status() {
  local pod db
  docker_is_up || die "Docker is not available -> start it"
  cluster_exists || die "cluster $NAME not found -> create it with ci/lab.sh up"
  kc get nodes -o wide -L kube-ovn/role
  kc get pods -n "$NAMESPACE" -l 'app in (ovn-central,kube-ovn-controller,ovs)' -o wide
  for pod in $(pods); do
    for db in 'nb OVN_Northbound' 'sb OVN_Southbound'; do
      # shellcheck disable=SC2086
      echo "${pod#pod/} ${db%% *}: $(raft_status "$pod" $db | grep -E '^(Status|Role|Leader):' | tr '\n' ' ')"
    done
  done
  is_healthy || die "the lab is unhealthy (expected $MEMBERS voters in nb and sb, and all pods Ready) -> run ci/lab.sh ensure"
}

validate_settings() {
  [ -z "$SCRIPTS" ] || [ -f "$SCRIPTS/start-db.sh" ] || die "start-db.sh not found in $SCRIPTS -> set LAB_SCRIPTS to dist/images in a clone of Kube-OVN"
  [ "$INSTALL" = lab ] || [ -z "${LAB_VERSION_COMPATIBILITY:-}" ] || die "LAB_VERSION_COMPATIBILITY requires LAB_INSTALL=lab"
  [ "$INSTALL" = lab ] || [ -z "$IPV6" ] || die "LAB_IPV6 requires LAB_INSTALL=lab"
  [ "$INSTALL" = lab ] || [ "$NAMESPACE" = kube-system ] || die "LAB_NAMESPACE requires LAB_INSTALL=lab"
  [ "$INSTALL" = lab ] || [ "$INSTALL" = kube-ovn ] || die "invalid LAB_INSTALL $INSTALL -> use lab or kube-ovn"
  [ "$INSTALL" = kube-ovn ] || [ -z "$CHART_SETTINGS" ] || die "LAB_CHART, LAB_VALUES and LAB_IMAGE require LAB_INSTALL=kube-ovn"
  [ "$INSTALL" = lab ] || [ -z "$KUBERNETES" ] || [ -n "$LOCAL_IMAGE" ] ||
    die "LAB_INSTALL=kube-ovn conflicts with LAB_KUBERNETES (the chart needs an image registry) -> set LAB_IMAGE or LAB_KUBERNETES='', or use LAB_INSTALL=lab"
  [ "$INSTALL" = lab ] || resolve_chart
}

describe() {
  [ "$INSTALL" = kube-ovn ] || return 0
  require_chart
  describe_chart
}

create() {
  create_directory
  ensure_docker
  ensure_cluster
}

up() {
  create
  ensure_installed
}

ensure_installed() {
  if ! kc get deployment/ovn-central -n "$NAMESPACE" >/dev/null 2>&1; then
    # An installation in another namespace would use the same database directories on the nodes.
    [ -z "$(installed_namespaces)" ] || uninstall
    install
  fi
  wait_until $STARTUP_TIMEOUT "$MEMBERS voters in nb and sb, and for the pods to be Ready" is_healthy
  wait_until 180 "all nodes to be Ready" all_nodes_ready
  say "$NAME has $MEMBERS voters in nb and sb; export KUBECONFIG=$CONFIG"
}

ensure() {
  create_directory
  ensure_docker
  ensure_cluster
  if kc get deployment/ovn-central -n "$NAMESPACE" >/dev/null 2>&1 && ! is_reusable; then
    say "ovn-central is unhealthy or has other chart settings; reinstalling it"
    uninstall
  fi
  ensure_installed
}

is_reusable() { { [ "$INSTALL" = lab ] || has_requested_chart; } && becomes_healthy; }

# Succeed if the lab is healthy within 20 seconds. An election or a late probe should not cause a reinstall.
becomes_healthy() {
  local deadline=$((SECONDS + 20))
  until is_healthy 2>/dev/null; do
    [ $SECONDS -lt $deadline ] || return 1
    sleep 1
  done
}

prepare() {
  create_directory
  ensure_docker
  config >"$DIR/kind.yaml"
  ! cluster_exists || [ -s "$CONFIG" ] || kind export kubeconfig --name "$NAME" --kubeconfig "$CONFIG" 2>>"$DIR/log"
  echo "$NODE_IMAGE"
}

reset() {
  create_directory
  ensure_docker
  ensure_cluster
  uninstall
  ensure_installed
}

down() {
  if docker_is_up; then
    ! cluster_exists || kind delete cluster --name "$NAME" --kubeconfig "$CONFIG" 2>/dev/null
    if [ -z "$(kind get clusters 2>/dev/null)" ]; then # Keep the images while another lab may be using them.
      docker images --format '{{.Repository}}:{{.Tag}}' 'ovnswap.local/*' | xargs -r docker rmi >/dev/null || true
    fi
  fi
  # Stop the Docker daemon that this lab started, even if it never responded, unless it still runs containers.
  if [ -e "$DIR/started-docker" ] && [ -z "$(timeout 30 docker ps -q 2>/dev/null)" ]; then
    ci/kind/packages.sh stop || say "failed to stop the Docker daemon that was started for this lab"
  fi
  remove_directory
}

case ${1:-} in
  up | ensure | reset | create | prepare | describe)
    validate_settings
    "$1"
    ;;
  ready | status | down | config) "$1" ;;
  kubernetes) echo "$KUBERNETES" ;;
  *) sed -n '2,/^set/{/^set/!s/^# \{0,1\}//p}' "$0" >&2 && exit 2 ;;
esac
