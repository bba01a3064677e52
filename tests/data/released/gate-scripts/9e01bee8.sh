#!/usr/bin/env bash
# gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]
#
# Gate every runbook, script, saved plan and Python procedure below DIRECTORY that differs from the commit BASE, and
# compare it with its version in BASE. A procedure also differs if a file that it imports or reads has changed, or its
# table in ovnswap.toml, or the cluster. Run this from the project's directory, which has ovnswap.toml and need not be
# the root of the repository. It needs only git and ovnswap, so it works in any CI system.
#
# --time-budget is the budget of the whole job. It is divided equally among the subjects, and a subject gets less if
# earlier ones ran late. Without it, each procedure gets the default budget of ovnswap gate.
#
# A changed file is skipped only if ovnswap finds that it cannot change a cluster, such as a README. A library
# is gated through the scripts that source it.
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
[ -e "$directory" ] || git cat-file -e "$base:./$directory" 2>/dev/null ||
  die "$directory not found -> run this from the project's directory"

# A baseline must get its libraries and settings from BASE too, so extract the whole commit.
old=$(mktemp -d) || exit 2
trap 'rm -rf "$old"' EXIT
up=$(git rev-parse --show-cdup) previous_project=$old/base/$(git rev-parse --show-prefix)
(cd "./$up" && export GIT_INDEX_FILE=$old/index && git read-tree "$base" && git checkout-index -a --prefix="$old/base/") ||
  die "cannot read the files of $base"
mkdir -p "$previous_project" "$old/python" || exit 2
# Both versions of a Python procedure are imported by one process, so the old one gets the package name gate_base.
ln -s "$previous_project" "$old/python/gate_base" || exit 2
export PYTHONPATH=${PYTHONPATH:+$PYTHONPATH:}$old/python

worst=0
record() {
  [ "$1" = 0 ] || [ $worst = 1 ] || worst=$1
}

git -C "./$up" diff -z --name-only --no-renames "$base" >"$old/changed" || die "git diff failed"
mapfile -d '' -t changed <"$old/changed"
subjects=()
if [ ${#changed[@]} -gt 0 ]; then
  # After an error, the list still has the other procedures, so that their verdicts are not hidden.
  "${command[@]}" gate --list-affected "$directory" --base-directory "$previous_project" "${changed[@]/#/./$up}" \
    "${passed[@]}" >"$old/subjects" || record 2
  mapfile -t subjects <"$old/subjects"
fi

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
  module=${subject%:*}
  if [ -e "$subject" ]; then
    [ ! -f "$previous_project$subject" ] || previous=$previous_project$subject
  elif [ -e "$previous_project${module//.//}.py" ] || [ -d "$previous_project${module//.//}" ]; then
    previous=gate_base.$subject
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
