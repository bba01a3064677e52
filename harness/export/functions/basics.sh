# Print messages, run kubectl and poll for a condition.

# k ARGUMENTS...: run kubectl. Only a query may run after a takeover.
k() {
  case $* in
    'get '* | 'auth '* | *' cluster/status '* | *' ovn-northd status') ;;
    *) require_own_run || return ;;
  esac
  kubectl -n "$ns" "$@" </dev/null
}

say() { printf '%s\n' "$*" >&2; }

# muted COMMAND...: run COMMAND without its error output, except for warnings.
muted() (
  [ -z "$is_muted" ] || { "$@"; exit; }
  is_muted=yes
  "$@" 3>&2 2>/dev/null
)

warn() {
  if [ -z "$is_muted" ]; then say "  warning: $*"; else
    printf '%s\n' "  warning: $*" >&3
  fi
}

fail() { say "NOT DONE: $*"; exit 1; }

# query_failed MESSAGE: print the error instead of the result and fail, so that
# callers do not mistake a failed query for an empty result.
query_failed() { echo "$*"; exit 1; }

# give_up MESSAGE...: report a problem that waiting cannot fix. Exit code 4
# makes until_so fail immediately.
give_up() { echo "$*"; exit 4; }

# until_so SECONDS DESCRIPTION COMMAND...: poll until COMMAND succeeds with no
# output. COMMAND prints the reason to keep waiting.
until_so() (
  left=$1 what=$2 last_reason='' end='
'
  shift 2
  while why=$("$@"); code=$?; [ "$code$why" != 0 ]; do
    ! is_taken_over || exit 1
    why=${why%%"$end"*}
    why=${why:-"$1 failed"}
    [ "$code" != 4 ] || fail "$why"
    [ "$why" = "$last_reason" ] || say "  waiting for $what: $why"
    last_reason=$why left=$((left - 3))
    case $why in  # Retrying cannot fix these errors.
      *\(Forbidden\)* | *\(BadRequest\)* | *Unauthorized*) left=0 ;;
    esac
    [ "$left" -gt 0 ] || fail "$what: $why"
    sleep 3
  done
)

# try_for SECONDS COMMAND...: like until_so, but continue after the timeout.
try_for() (
  seconds=$1
  shift
  muted until_so "$seconds" "$1" "$@" || true
)

# unless CHECK... -- COMMAND...: run COMMAND as soon as CHECK prints no problem.
# The arguments of CHECK must not contain spaces.
unless() (
  check=''
  while [ "$1" != -- ]; do check="$check $1"; shift; done
  shift
  # shellcheck disable=SC2086 # Split the check into a command and arguments.
  until_so 180 'the precondition of this step' $check &&
    require_own_run && "$@"
)
