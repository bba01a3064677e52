#!/usr/bin/env bash
# Usage: ci/ovs-roots.sh [--again|--remove] [trixie|sid ...]
#
# Download the OVS packages of other Debian releases from apt's configured mirror, and unpack each release into its own
# root directory. This needs no root privileges, and does not change the host's packages or package lists.
#
#   --again   Download a release again even if it exists, for example to update sid.
#   --remove  Delete the root directories.
#
# The programs are installed in ${OVNSWAP_ROOTS:-${XDG_CACHE_HOME:-~/.cache}/ovnswap/roots}/SUITE/bin.
set -euo pipefail

ROOTS=${OVNSWAP_ROOTS:-${XDG_CACHE_HOME:-$HOME/.cache}/ovnswap/roots}
SUITES=(trixie sid)
PACKAGE=${DEBIAN_PACKAGE:-openvswitch-common} # ci/kubernetes.sh overrides this to download etcd.
read -ra PROGRAMS <<<"${DEBIAN_PROGRAMS:-ovsdb-server ovsdb-tool ovsdb-client ovs-appctl}"
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

say() { printf 'ovs-roots: %s\n' "$*" >&2; }

usage() {
  sed -n '2,/^set/{/^set/!s/^# \{0,1\}//p}' "$0" >&2
  exit 2
}

mirror() { # Print the URL of apt's configured Debian mirror.
  apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 2>/dev/null | grep -m1 '/debian/$'
}

# Write DIRECTORY/apt.conf, which gives apt its own lists, archives and empty package database. The configuration keeps
# the host's download settings, such as proxies, but none of its hooks.
write_apt_config() { # write_apt_config DIRECTORY SUITE MIRROR
  mkdir -p "$1"/lists/partial "$1"/archives/partial
  : >"$1/status"
  echo "deb [signed-by=$KEYRING] $3 $2 main" >"$1/sources.list"
  {
    env -u APT_CONFIG apt-config dump Acquire | grep -v '^Acquire::IndexTargets'
    cat <<CONF
Dir::State "$1";
Dir::State::lists "$1/lists";
Dir::State::status "$1/status";
Dir::Cache "$1";
Dir::Cache::archives "$1/archives";
Dir::Etc::main "/dev/null";
Dir::Etc::parts "/dev/null";
Dir::Etc::sourcelist "$1/sources.list";
Dir::Etc::sourceparts "/dev/null";
Dir::Etc::preferences "/dev/null";
Dir::Etc::preferencesparts "/dev/null";
Dir::Log "$1";
APT::Install-Recommends "false";
APT::Sandbox::User "";
Acquire::Languages "none";
Acquire::Retries "1";
Acquire::http::Timeout "15";
CONF
  } >"$1/apt.conf"
}

unpack() { # unpack ARCHIVES ROOT
  local archive
  for archive in "$1"/*.deb; do
    dpkg-deb --fsys-tarfile "$archive" |
      tar -x -C "$2" --no-same-owner --keep-directory-symlink --exclude='./usr/share/'{doc,locale,man}
  done
}

# Create a wrapper in ROOT/bin for each program. It uses the root's loader and libraries, but the host's file system.
create_wrappers() { # create_wrappers ROOT FINAL-PATH
  local loader libraries program path
  loader=$(cd "$1" && ls usr/lib64/ld-linux-x86-64.so.2 usr/lib/ld-linux-*.so.* 2>/dev/null | head -n 1) || true
  libraries=$(dirname "$(cd "$1" && ls usr/lib/*/libc.so.6)")
  mkdir "$1/bin"
  for program in "${PROGRAMS[@]}"; do
    path=$(cd "$1" && ls usr/sbin/"$program" usr/bin/"$program" usr/lib/openvswitch-switch/"$program" 2>/dev/null | head -n 1) || true
    cat >"$1/bin/$program" <<WRAPPER
#!/bin/sh
exec "$2/$loader" --inhibit-cache --argv0 $program --library-path "$2/$libraries" "$2/$path" "\$@"
WRAPPER
    chmod +x "$1/bin/$program"
  done
}

# OVNSWAP_ROOTS may contain other directories with the name of a suite, such as a chroot. Only a root from this script has
# the wrappers of create_wrappers.
require_own_root() { # require_own_root SUITE
  local root=$ROOTS/$1
  [ -z "$(ls -A "$root" 2>/dev/null || ls -d "$root" 2>/dev/null)" ] ||
    grep -qsF -e "--inhibit-cache --argv0 ${PROGRAMS[0]} " "$root/bin/${PROGRAMS[0]}" ||
    { say "cannot replace or remove $root (this script did not create it) -> set OVNSWAP_ROOTS to another directory" && return 1; }
}

remove_root() { require_own_root "$1" && rm -rf "${ROOTS:?}/$1"; }

# Build the root in a work directory and then rename it, so that an incomplete root is never visible.
build_root() { # build_root SUITE WORK
  local suite=$1 work=$2 uri
  uri=$(mirror) || { say "no Debian mirror found in apt's package lists -> configure one, and run apt-get update" && return 1; }
  [ -e $KEYRING ] || { say "$KEYRING not found -> run apt-get install debian-archive-keyring" && return 1; }
  write_apt_config "$work/apt" "$suite" "$uri"
  export APT_CONFIG=$work/apt/apt.conf
  apt-get -q update
  apt-get -q install -y --download-only $PACKAGE
  unset APT_CONFIG
  mkdir "$work/root"
  unpack "$work/apt/archives" "$work/root"
  create_wrappers "$work/root" "$ROOTS/$suite"
  remove_root "$suite"
  mv -T "$work/root" "$ROOTS/$suite" || [ -n "$(version "$suite")" ] # A concurrent run may have finished first.
}

build_root_quietly() { # build_root_quietly SUITE: build a root, and show apt's output only on failure
  local suite=$1 work status=0
  mkdir -p "$ROOTS"
  work=$(mktemp -d "$ROOTS/.$suite.XXXXXX")
  trap "rm -rf '$work'" EXIT
  # Use a new shell, because set -e has no effect inside a condition.
  timeout 300 bash "$0" --in "$work" "$suite" >"$work/log" 2>&1 </dev/null || status=$?
  [ $status = 0 ] || tail -n 15 "$work/log" >&2
  rm -rf "$work"
  trap - EXIT
  return $status
}

version() { "$ROOTS/$1/bin/${PROGRAMS[0]}" --version 2>/dev/null | sed -nE 's/^(ovsdb-server .*\)|etcd Version:) //p'; }

ensure_root() { # ensure_root SUITE
  if [ -n "$again" ] || [ -z "$(version "$1")" ]; then
    require_own_root "$1" || return 1
    say "downloading $1"
    build_root_quietly "$1" && [ -n "$(version "$1")" ] || { say "failed to set up $1" && return 1; }
  fi
  say "$1 has ${PROGRAMS[0]} $(version "$1") in $ROOTS/$1"
}

again= remove=
case ${1:-} in
  --in)
    build_root "$3" "$2"
    exit
    ;;
  --again) again=yes && shift ;;
  --remove) remove=yes && shift ;;
  -*) usage ;;
esac
[ $# -gt 0 ] || set -- "${SUITES[@]}"
for suite in "$@"; do
  [[ $suite =~ ^[a-z]+$ ]] || usage
done
status=0
for suite in "$@"; do
  if [ -n "$remove" ]; then
    remove_root "$suite" || status=1
  else
    ensure_root "$suite" || status=1
  fi
done
exit $status
