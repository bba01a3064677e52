# Bash sources this file (BASH_ENV) before a sandboxed script. It exports each command's call stack in OVNSWAP_LINES,
# and reports missing programs to the lab.
if [[ $0 != /lab/* && ! $0 -ef /lab/programs/${0##*/} && ($- = *[cs]* || $0 != /usr/* && $0 != /bin/*) ]]; then
  export OVNSWAP_LINES
  set -T
  command_not_found_handle() {
    echo "$0: line ${BASH_LINENO[0]}: $1: command not found" >&2
    lacking "$@"
  }
  # Bash calls that handler only for names without a slash, so check paths here. $1 is a path that may contain
  # variables but no other shell syntax. $2 is the call stack.
  ovnswap_by_path() (
    set +eu
    eval "set -- \"\$2\" $1" 2>/dev/null && [[ $2 = */* && ! -e $2 ]] && OVNSWAP_LINES=$1 lacking "$2"
    :
  )
  # Keep the lab's programs first in PATH, even if the script sets its own PATH, as cron scripts do.
  trap 'OVNSWAP_LAST=$_; [[ $- = *[cs]* ]] || OVNSWAP_LINES="$LINENO ${BASH_LINENO[*]} ${BASH_SOURCE[*]}"
    case $PATH in /lab/programs:*) ;; *) PATH=/lab/programs:/lab/plugins:$PATH ;; esac
    case ${BASH_COMMAND%% *} in
      *[!A-Za-z0-9_./\"\$\{\}-]*) ;;
      *[/\$]*) ovnswap_by_path "${BASH_COMMAND%% *}" "$OVNSWAP_LINES" ;;
    esac
    : "$OVNSWAP_LAST"' DEBUG
fi
