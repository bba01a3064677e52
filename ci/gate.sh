#!/usr/bin/env bash
# gate.sh BASE DIRECTORY [OPTIONS of ovnswap gate]
# gate.sh --search DIRECTORY [OPTIONS of ovnswap gate]
#
# Gate every runbook, script, saved plan and Python procedure below DIRECTORY that has changed since the merge base of
# BASE and HEAD. Each gets a fixed list of cases, and fails only if it is worse than its version in that commit. A
# procedure has also changed if a file that it imports or reads has, or its table in ovnswap.toml, or the cluster.
# --time-budget is the timeout of the whole job.
#
# --search gates every procedure without a base, for a scheduled job. It divides --time-budget equally among them.
#
# Run this from the project's directory, which has ovnswap.toml and need not be the root of the repository. It needs
# only git and ovnswap, so it works in any CI system.
#
# A changed file is skipped only if ovnswap finds that it cannot change a cluster, such as a README. A library
# is gated through the scripts that source it.
# Exit code: 1 if a gate failed, else the last non-zero code (2: a file cannot be evaluated, 7: inconclusive), else 0.
# Reports are written to gate-report/, one directory per subject. Set OVNSWAP_COMMAND to change how ovnswap is called.
set -uo pipefail

die() {
  echo "gate.sh: $1" >&2
  exit 2
}

[ $# -ge 2 ] || die "usage: gate.sh BASE|--search DIRECTORY [OPTIONS of ovnswap gate]"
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
is_search= paths=(:/)
if [ "$base" = --search ]; then
  is_search=yes paths=(":(literal)$directory" ':(top,glob)**/ovnswap.toml')
  base=$(git hash-object -t tree /dev/null) || exit 2 # Every procedure differs from the empty tree.
else
  git rev-parse --quiet --verify "$base^{commit}" >/dev/null || die "commit $base not found -> fetch it first"
  # BASE may have advanced, and its newer commits are not part of this change.
  merge_base=$(git merge-base "$base" HEAD) ||
    die "no merge base of $base and HEAD found (the clone may be shallow) -> run git fetch --unshallow"
  base=$merge_base
fi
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

git -c diff.relative=false diff -z --name-only --no-renames "$base" -- "${paths[@]}" >"$old/changed" ||
  die "git diff failed"
mapfile -d '' -t changed <"$old/changed"
subjects=()
if [ ${#changed[@]} -gt 0 ]; then
  # After an error, the list still has the other procedures, so that their verdicts are not hidden.
  "${command[@]}" gate --list-affected "$directory" --base-directory "$previous_project" "${changed[@]/#/./$up}" \
    "${passed[@]}" >"$old/subjects" || record 2
  mapfile -t subjects <"$old/subjects"
fi

# Gate the current subject with the given options, within the time that remains.
run_gate() {
  local mode=() seconds=$((${budget:-0} - SECONDS))
  if [ -n "$is_search" ]; then
    mode=(--share-budget)
    seconds=$((seconds / (${#subjects[@]} - number + 1)))
  else
    mode=(--pull-request --base-directory "$previous_project")
  fi
  # Even if the budget has run out, the subject must be linted and get a verdict.
  [ -z "$budget" ] || mode+=(--time-budget "$((seconds > 0 ? seconds : 1))s")
  GITHUB_STEP_SUMMARY=$old/summary "${command[@]}" gate "$subject" "$@" "${mode[@]}" "${passed[@]}"
}

touch "$old/summary-failed" "$old/summary-passed"
number=0
for subject in "${subjects[@]}"; do
  number=$((number + 1))
  : >"$old/summary"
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
  [ $code = 0 ] && group=passed || group=failed
  cat "$old/summary" >>"$old/summary-$group"
done
# The reviewer reads the failures first. GitHub does not show a summary above 1 MiB.
cat "$old/summary-failed" "$old/summary-passed" | head -c 1048576 >>"${GITHUB_STEP_SUMMARY:-/dev/null}"
[ $number -gt 0 ] || [ -z "$is_search" ] || die "no procedure found below $directory -> add its files to Git"
[ $number -gt 0 ] || [ $worst != 0 ] || echo "gate.sh: no procedure below $directory differs from $base"
exit $worst
