# Print messages, run kubectl and poll for a condition.

k() { kubectl -n "$ns" "$@" </dev/null; }

say() { printf '%s\n' "$*" >&2; }

fail() { say "NOT DONE: $*"; exit 1; }

# query_failed MESSAGE: print the error instead of the result and fail, so that
# callers do not mistake a failed query for an empty result.
query_failed() { echo "$*"; exit 1; }

# until_so SECONDS DESCRIPTION COMMAND...: poll until COMMAND succeeds with no
# output. COMMAND prints the reason to keep waiting.
until_so() (
  left=$1 what=$2 last_reason='' end='
'
  shift 2
  while why=$("$@") || why=${why:-"$1 failed"}; [ -n "$why" ]; do
    why=${why%%"$end"*}
    [ "$why" = "$last_reason" ] || say "  waiting for $what: $why"
    last_reason=$why left=$((left - 3))
    case $why in  # Retrying cannot fix these errors.
      *\(Forbidden\)* | *\(BadRequest\)* | *Unauthorized*) left=0 ;;
    esac
    [ "$left" -gt 0 ] || fail "$what: $why"
    sleep 3
  done
)
