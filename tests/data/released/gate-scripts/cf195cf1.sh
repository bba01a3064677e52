#!/usr/bin/env bash
# gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]
#
# Gate every runbook, saved plan and Python procedure below DIRECTORY that differs from the commit BASE, and compare it
# with its version in BASE. A Python procedure is also gated if a module that it imports has changed. Run this from the
# root of the repository. It needs only git and ovnswap, so it works in any CI system.
#
# ovnswap.toml states the cluster, and the arguments, size and stubs of each procedure. If that file or the cluster
# file has changed, every procedure below DIRECTORY is gated.
#
# --time-budget is the budget of the whole job. It is divided equally among the subjects, and a subject gets less if
# earlier ones ran late. Without it, each procedure gets the default budget of ovnswap gate.
#
# A changed file is skipped only if ovnswap finds that it cannot change a cluster, such as a README.
# Exit code: 1 if a gate failed, else the last non-zero code (2: a file cannot be evaluated, 7: too few runs), else 0.
# Reports are written to gate-report/, one directory per subject. Set OVNSWAP_COMMAND to change how ovnswap is called.
set -uo pipefail

die() {
  echo "gate.sh: $1" >&2
  exit 2
}

[ $# -ge 2 ] || die "usage: gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]"
base=$1 directory=$2
shift 2

# Remove --time-budget from the options. $budget is in seconds, or empty if the job has no limit of its own.
budget= passed=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
  case $1 in
    --time-budget) value=${2-} && shift $(($# > 1 ? 2 : 1)) ;;
    --time-budget=*) value=${1#*=} && shift ;;
    *) passed+=("$1") && shift && continue ;;
  esac
  budget=
  if [ "$value" = all ]; then
    passed+=(--time-budget all)
  elif [[ $value == *[1-9]* && $value =~ ^([0-9]+)(\.([0-9]+))?([smh]?)$ ]]; then
    case ${BASH_REMATCH[4]} in h) unit=3600 ;; m) unit=60 ;; *) unit=1 ;; esac
    fraction=${BASH_REMATCH[3]}000
    budget=$((10#${BASH_REMATCH[1]}${fraction:0:3} * unit / 1000))
  else
    die "invalid time budget '$value' (expected a positive number followed by s, m or h) -> for example: 30m"
  fi
done
passed+=("$@")
SECONDS=0

read -ra command <<<"${OVNSWAP_COMMAND:-ovnswap}"
git rev-parse --quiet --verify "$base^{commit}" >/dev/null || die "commit $base not found -> fetch it first"
[ -z "$(git rev-parse --show-prefix)" ] || die "not in the root of the repository -> run it from there"

old=$(mktemp -d) || exit 2
trap 'rm -rf "$old"' EXIT
since=$base
"${command[@]}" gate --list-cluster-files "${passed[@]}" >"$old/inputs" || die "cannot list the cluster files"
mapfile -t inputs <"$old/inputs"
if ! git --literal-pathspecs diff --quiet "$base" -- ovnswap.toml "${inputs[@]}"; then
  since=$(git hash-object -t tree /dev/null) # The empty tree has no files.
fi
git diff -z --name-only --no-renames "$since" -- "$directory" >"$old/changed" || die "git diff failed"
mapfile -d '' -t changed <"$old/changed"

worst=0
record() {
  [ "$1" = 0 ] || [ $worst = 1 ] || worst=$1
}

# Ask about one file at a time, so that a file that cannot be evaluated does not hide the verdicts on the others.
subjects=()
declare -A listed
for file in "${changed[@]}"; do
  [[ $file != -* ]] || file=./$file
  if ! affected=$("${command[@]}" gate --list-affected "$directory" "$file"); then
    echo "gate.sh: $file was not evaluated" >&2
    record 2
    continue
  fi
  while IFS= read -r subject; do
    [ -z "$subject" ] || [ -n "${listed[$subject]:-}" ] || subjects+=("$subject")
    [ -z "$subject" ] || listed[$subject]=1
  done <<<"$affected"
done

# Gate the current subject with the given options, within its share of the budget.
run_gate() {
  local limit=() share remaining
  if [ -n "$budget" ]; then
    share=$((budget / ${#subjects[@]}))
    remaining=$(((budget - SECONDS) / (${#subjects[@]} - number + 1)))
    share=$((remaining < share ? remaining : share))
    # Even if the budget has run out, the subject must be linted and get a verdict.
    limit=(--time-budget "$((share > 0 ? share : 1))s" --share-budget)
  fi
  "${command[@]}" gate "$subject" "$@" "${limit[@]}" "${passed[@]}"
}

number=0
for subject in "${subjects[@]}"; do
  number=$((number + 1))
  previous=
  if [ -e "$subject" ]; then
    if git cat-file -e "$base:$subject" 2>/dev/null; then
      previous=$old/$number/${subject##*/}
      mkdir -p "$old/$number" && git show "$base:$subject" >"$previous" || die "cannot read $subject from $base"
    fi
  else
    # Both versions of a Python procedure are imported by one process, so the old one gets the package name gate_base.
    module=${subject%:*}
    if git cat-file -e "$base:${module//.//}.py" 2>/dev/null || git cat-file -e "$base:${module//.//}" 2>/dev/null; then
      if [ ! -d "$old/python" ]; then
        mkdir -p "$old/python/gate_base"
        git archive "$base" -- "$directory" | tar -x -C "$old/python/gate_base" || die "cannot read $directory from $base"
        export PYTHONPATH=${PYTHONPATH:+$PYTHONPATH:}$old/python
      fi
      previous=gate_base.$subject
    fi
  fi
  name=${subject##*/}
  options=(--verb all --report "gate-report/$number-${name//:/-}")
  run_gate ${previous:+--against "$previous"} "${options[@]}"
  code=$?
  if [ $code = 2 ] && [ -n "$previous" ]; then
    echo "gate.sh: cannot compare $subject with its version in $base; gating it alone"
    run_gate "${options[@]}"
    code=$?
  fi
  record $code
done
[ $number -gt 0 ] || [ $worst != 0 ] || echo "gate.sh: no procedure below $directory differs from $base"
exit $worst
