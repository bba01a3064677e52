# Bash reads this before a script in a sandbox: each command is told from which lines it is called.
case $0 in
  /script/*)
    export OVNSWAP_LINES
    set -T
    # What is called in a file that the script reads is called from the script's own line.
    trap 'OVNSWAP_LAST=$_ OVNSWAP_LINES="$LINENO ${BASH_LINENO[*]}"
      [ "${BASH_SOURCE[0]}" = "$0" ] || OVNSWAP_LINES=${BASH_LINENO[*]: -2}; : "$OVNSWAP_LAST"' DEBUG
    command_not_found_handle() {
      echo "$0: line ${BASH_LINENO[0]}: $1: command not found" >&2
      lacking "$@"
    }
    ;;
esac
