# Manage the lab's directory. ci/lab.sh sources this file and provides NAME and its helpers.
#
# The lab writes and deletes files only in DIR, which belongs to ovnswap. A directory that the user chose may contain
# anything, so DIR is then a subdirectory of it. lab_directory() in harness/executors/kind/lab_script.py uses the same rule.
# shellcheck shell=bash

[[ $NAME != */* && $NAME != . && $NAME != .. ]] ||
  die "invalid LAB_NAME $NAME (it is used as a directory name) -> use lowercase letters, digits and hyphens"

# The kind backend passes its own default, which is in the user's cache if ovnswap is installed from a wheel.
DEFAULT_DIR=$(realpath -m "${_LAB_DEFAULT_PARENT:-.make/lab}")/$NAME
CHOSEN_DIR=$(realpath -m "${LAB_DIR:-$DEFAULT_DIR}")
SUBDIRECTORY=.ovnswap-kind-$NAME
[ "$CHOSEN_DIR" = "$DEFAULT_DIR" ] && DIR=$DEFAULT_DIR || DIR=$CHOSEN_DIR/$SUBDIRECTORY
[ ! -L "$DIR" ] || die "$DIR is a symbolic link (the lab would delete files through it) -> remove the link"

LINKED_FILES=(kubeconfig kubectl log)

# Create DIR, and link to its documented files from the user's directory if their names are free.
create_directory() {
  local name
  mkdir -p "$DIR"
  [ "$DIR" != "$CHOSEN_DIR" ] || return 0
  for name in "${LINKED_FILES[@]}"; do
    # The lab does not use the links, so it also works on a file system that does not support them.
    [ -e "$CHOSEN_DIR/$name" ] || ln -s "$SUBDIRECTORY/$name" "$CHOSEN_DIR/$name" 2>/dev/null || true
  done
}

remove_directory() {
  local name
  for name in "${LINKED_FILES[@]}"; do
    [ "$(readlink "$CHOSEN_DIR/$name")" != "$SUBDIRECTORY/$name" ] || rm "$CHOSEN_DIR/$name"
  done
  rm -rf "$DIR"
}

# -- labs of earlier releases, which wrote their files directly to LAB_DIR ---------------------------------------------

# A kind.yaml alone could be the user's own, so also require content that only ci/lab.sh writes.
has_earlier_lab() {
  grep -qsx 'apiVersion: kind.x-k8s.io/v1alpha4' "$CHOSEN_DIR/kind.yaml" || return 1
  grep -qsxE 'lab|kube-ovn' "$CHOSEN_DIR/install" ||
    grep -qsF ovnswap.local/ovn-central "$CHOSEN_DIR/manifests.json" ||
    grep -qE 'imageRepository: kind\.local|\{podSubnet: 10\.16\.0\.0/16,serviceSubnet' "$CHOSEN_DIR/kind.yaml"
}

has_only_lab_files() {
  local file
  while IFS= read -rd '' file; do
    case $file in
      f:kind.yaml | f:kubeconfig | f:kubectl | f:log | f:create | f:install | f:kubernetes | f:loaded | f:chart) ;;
      f:manifests.json | f:started-docker | d:tls | f:tls/cacert | f:tls/cert | f:tls/key) ;;
      d:.pytest-kind | "d:.pytest-kind/$NAME" | "d:$SUBDIRECTORY" | ?:"$SUBDIRECTORY"/*) ;;
      *) return 1 ;;
    esac
  done < <(find "$CHOSEN_DIR" -mindepth 1 -printf '%y:%P\0' || printf 'unreadable\0')
  # kind adds its entries to an existing kubeconfig, which may therefore also describe other clusters.
  [ -z "$(sed -nE 's/^[- ]*"?name"?: *//p' "$CHOSEN_DIR/kubeconfig" 2>/dev/null | grep -vxF "kind-$NAME")" ]
}

# Move an earlier lab's files to DIR. If they are mixed with other files, their owner is unknown. In that case, leave
# them in place, and copy the state of the cluster if it still exists.
adopt_earlier_lab() {
  local name
  [ "$DIR" != "$CHOSEN_DIR" ] && [ ! -e "$DIR/kind.yaml" ] && has_earlier_lab || return 0
  if has_only_lab_files; then
    mkdir -p "$DIR"
    rmdir "$CHOSEN_DIR/.pytest-kind/$NAME" "$CHOSEN_DIR/.pytest-kind" 2>/dev/null || true
    mv "$CHOSEN_DIR"/* "$DIR/"
    create_directory
  elif grep -qsE "name: kind-$NAME\$" "$CHOSEN_DIR/kubeconfig" && cluster_exists; then
    create_directory
    kind export kubeconfig --name "$NAME" --kubeconfig "$DIR/kubeconfig" 2>>"$DIR/log" ||
      true # This fails if a node is stopped. ensure_cluster starts the nodes and tries again.
    [ ! -f "$CHOSEN_DIR/tls/cacert" ] || mkdir -p -m 700 "$DIR/tls"
    for name in kubectl install kubernetes loaded chart started-docker tls/{cacert,cert,key} kind.yaml; do
      [ ! -f "$CHOSEN_DIR/$name" ] || [ ! -d "$(dirname "$DIR/$name")" ] || cp -p "$CHOSEN_DIR/$name" "$DIR/$name"
    done
  fi
}
