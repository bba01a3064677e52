# Run the command steps of a user's procedure.

# run_command COMMAND...: run one of your programs, unless this is a lab.
run_command() (
  if [ "$verified_uid" = "${OVNSWAP_LAB_UID:-none}" ]; then
    say '  not executed in a lab'
    exit 0
  fi
  "$@" </dev/null ||
    fail "the command failed with exit code $? (124 is a timeout)"
)

# remind_cleanup: protect the cluster, and name the steps that must still run.
remind_cleanup() {
  protect_cluster
  say "If you do not continue, run the cleanup commands: step $cleanup_steps."
}
