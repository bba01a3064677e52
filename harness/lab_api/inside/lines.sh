# Bash reads this before a script in a sandbox: each command is told from which lines of which files it is called.
if [[ -f $0 && $0 != /lab/* && $0 != /usr/* && $0 != /bin/* ]]; then
  export OVNSWAP_LINES
  set -T
  # A script for cron sets its own PATH: the lab's programs stay first.
  trap 'OVNSWAP_LAST=$_ OVNSWAP_LINES="$LINENO ${BASH_LINENO[*]} ${BASH_SOURCE[*]}"
    case $PATH in /lab/programs:*) ;; *) PATH=/lab/programs:/lab/plugins:$PATH ;; esac; : "$OVNSWAP_LAST"' DEBUG
  command_not_found_handle() {
    echo "$0: line ${BASH_LINENO[0]}: $1: command not found" >&2
    lacking "$@"
  }
fi
