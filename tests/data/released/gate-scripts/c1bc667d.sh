#!/usr/bin/env bash
# gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]: gate every runbook below DIRECTORY that differs from the commit BASE,
# each against what it was there; of a page with two procedures, both. Plain git and ovnswap: works in any CI.
# Exit code: 1 if one failed, else the last that is not 0 (2 can't be read, 7 too little was tried), else 0.
# Files that ovnswap takes for no runbook, such as a README, are left out, each with a line that says so.
# Reports go to gate-report/, one directory for each runbook. OVNSWAP_COMMAND is how ovnswap is called.
set -uo pipefail

if [ $# -lt 2 ]; then
  echo "usage: gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]" >&2
  exit 2
fi
base=$1 directory=$2
shift 2
read -ra command <<<"${OVNSWAP_COMMAND:-ovnswap}"
git rev-parse --quiet --verify "$base^{commit}" >/dev/null || { echo "gate.sh: no commit $base: fetch it first" >&2; exit 2; }

mapfile -d '' -t changed < <(git diff -z --name-only --diff-filter=AMR "$base" -- "$directory")
worst=0 number=0
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
for file in "${changed[@]}"; do
  said=$("${command[@]}" lint "$file" --verb all 2>&1 >/dev/null | tail -1)
  case $?:$said in
    "2:ovnswap: $file is no runbook: "* | "2:ovnswap: $file is a saved plan, "*)
      echo "gate.sh: left out: ${said#ovnswap: }"
      continue
      ;;
  esac
  number=$((number + 1))
  against=()
  if git cat-file -e "$base:$file" 2>/dev/null; then
    mkdir -p "$old/$number"
    git show "$base:$file" >"$old/$number/${file##*/}"
    against=(--against "$old/$number/${file##*/}")
  fi
  "${command[@]}" gate "$file" "${against[@]}" --verb all --report "gate-report/$number-${file##*/}" "$@"
  code=$?
  # A page that could not be read before has nothing to be compared with.
  if [ $code = 2 ] && [ ${#against[@]} -gt 0 ]; then
    "${command[@]}" lint "${against[1]}" --verb all >/dev/null 2>&1
    if [ $? = 2 ]; then
      "${command[@]}" gate "$file" --verb all --report "gate-report/$number-${file##*/}" "$@"
      code=$?
    fi
  fi
  [ $code = 0 ] || [ $worst = 1 ] || worst=$code
done
[ $number -gt 0 ] || echo "gate.sh: no runbook below $directory differs from $base"
exit $worst
