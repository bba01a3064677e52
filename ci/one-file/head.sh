#!/bin/sh
# A self-extracting ovnswap that includes Python. The first run unpacks it into $OVNSWAP_UNPACK or ~/.cache/ovnswap.
set -u
base=${OVNSWAP_UNPACK:-${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/ovnswap}
place=$base/@ID@-$(id -u)
if [ ! -O "$place/ovnswap" ]; then # Never run a file that another user owns.
  new=$place.$$
  trap 'rm -rf "$new"' EXIT
  trap 'exit 130' INT TERM HUP
  mkdir -p "$base" && mkdir -m 700 "$new" && tail -n +@LINES@ "$0" | tar -xzof - -C "$new" &&
    chmod 700 "$new" && touch "$new" && # GNU tar restores the archive's mode and date, so the directory would seem unused.
    "$new/bin/python3.15" -IS -c '' && mv -T "$new" "$place" 2>/dev/null ||
    [ -O "$place/ovnswap" ] || { # A concurrent run may have unpacked it first.
      echo "ovnswap: cannot unpack or run in $base (the file may be truncated, the disk may have less than 150 MB free, or it may be mounted noexec) -> copy the file again, or set OVNSWAP_UNPACK to another directory" >&2
      exit 1
    }
  rm -rf "$new"
  trap - EXIT INT TERM HUP
  for old in "$base"/????????????????-"$(id -u)"; do # Remove other versions that have not been used for a week.
    [ ! -O "$old/ovnswap" ] || [ -n "$(find "$old" -maxdepth 0 -mtime -7)" ] || rm -rf "$old"
  done
fi
touch -c "$place" 2>/dev/null # Record the time of the last use.
exec "$place/bin/python3.15" -I "$place/ovnswap" "$@"
