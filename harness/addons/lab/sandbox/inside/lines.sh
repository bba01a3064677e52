# Bash reads this before a script in a sandbox: each command is told from which lines of which files it is called, and
# the lab learns of each program that is not there.
if [[ $0 != /lab/* && ($- = *[cs]* || $0 != /usr/* && $0 != /bin/*) ]]; then
  export OVNSWAP_LINES
  set -T
  command_not_found_handle() {
    echo "$0: line ${BASH_LINENO[0]}: $1: command not found" >&2
    lacking "$@"
  }
  # Bash calls that handler only for a name without a slash. $1 has nothing but a path and variables; $2: its lines.
  ovnswap_by_path() (
    set +eu
    eval "set -- \"\$2\" $1" 2>/dev/null && [[ $2 = */* && ! -e $2 ]] && OVNSWAP_LINES=$1 lacking "$2"
    :
  )
  # A script for cron sets its own PATH: the lab's programs stay first.
  trap 'OVNSWAP_LAST=$_; [[ $- = *[cs]* ]] || OVNSWAP_LINES="$LINENO ${BASH_LINENO[*]} ${BASH_SOURCE[*]}"
    case $PATH in /lab/programs:*) ;; *) PATH=/lab/programs:/lab/plugins:$PATH ;; esac
    case ${BASH_COMMAND%% *} in
      *[!A-Za-z0-9_./\"\$\{\}-]*) ;;
      *[/\$]*) ovnswap_by_path "${BASH_COMMAND%% *}" "$OVNSWAP_LINES" ;;
    esac
    : "$OVNSWAP_LAST"' DEBUG
fi
