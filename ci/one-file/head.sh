#!/bin/sh
# ovnswap with its own Python. The first start unpacks it below ~/.cache/ovnswap, or $OVNSWAP_UNPACK; later ones use that.
set -u
base=${OVNSWAP_UNPACK:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/ovnswap}
place=$base/@ID@-$(id -u)
if [ ! -O "$place/ovnswap" ]; then # nobody else's file is run
  new=$place.$$
  trap 'rm -rf "$new"' EXIT
  trap 'exit 130' INT TERM HUP
  mkdir -p "$base" && mkdir -m 700 "$new" && tail -n +@LINES@ "$0" | tar -xzof - -C "$new" &&
    chmod 700 "$new" && touch "$new" && # GNU tar gives it the archive's mode, and its date: it would count as old
    "$new/bin/python3.12" -IS -c '' && mv -T "$new" "$place" 2>/dev/null ||
    [ -O "$place/ovnswap" ] || { # another start may have been faster
      echo "ovnswap: it can't be unpacked to $base, or not run there: copied completely? 150 MB free? noexec? Another place: OVNSWAP_UNPACK=DIRECTORY" >&2
      exit 1
    }
  rm -rf "$new"
  trap - EXIT INT TERM HUP
  for old in "$base"/????????????????-"$(id -u)"; do # other versions that were not started for a week
    [ ! -O "$old/ovnswap" ] || [ -n "$(find "$old" -maxdepth 0 -mtime -7)" ] || rm -rf "$old"
  done
fi
touch -c "$place" 2>/dev/null # when it was last started
exec "$place/bin/python3.12" -I "$place/ovnswap" "$@"
