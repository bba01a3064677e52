# Run the steps in order, prompt the operator and record the progress.

# person TEXT: print TEXT and wait until the operator enters go. Discard any
# input that was pasted earlier, so that it is not taken as the confirmation.
person() (
  require_own_run || exit 1
  say "$1"
  tty=$(stty -g </dev/tty) || fail 'confirmation requires a terminal'
  stty -icanon min 0 time 3 </dev/tty
  lost=''
  while [ -n "$(dd bs=4096 count=1 2>/dev/null </dev/tty)" ]; do lost=yes; done
  stty "$tty" </dev/tty
  [ -z "$lost" ] ||
    say "  Ignored the remaining pasted lines. Paste again from step $next."
  while printf 'Type go to continue: ' >/dev/tty; do
    IFS= read -r answer </dev/tty || exit 1
    [ "$answer" != go ] || exit 0
  done
)

# person_runs TEXT COMMAND: ask the operator to run a kubectl command.
person_runs() { person "$1: $(restrict_to_cluster "$2")"; }

# Run the command in $1, then ask the operator to wait for the condition
# in $2.
typed() { say "+ $1" && eval "$1" && person "Wait until $2"; }

# step NUMBER TITLE COMMAND...: run the step only if it is the next one.
step() {
  [ "$1" -ge "$next" ] || return 0
  if [ "$1" -gt "$next" ]; then
    say "step $1 was not run, because step $next must run first"
    return 1
  fi
  title=$2 started=$next
  shift 2
  say "step $next: $title"
  verify_cluster && { [ -z "$changes" ] || { check_lock && recheck; }; } &&
    note running && pinned "$@" &&
    next=$((next + 1)) && return 0
  stopped $?
  case $- in *i*) return 1 ;; esac
  exit 1
}

# recheck: run $members_check once after each prompt or stop, during which
# another operator may have changed the members.
recheck() {
  [ -n "$members_check" ] && [ -z "$is_checked" ] || return 0
  pinned "$members_check" || return
  is_checked=yes has_passed=yes
}

# stopped CODE: report where the script stopped and how to resume. Exit code 3
# means that a new plan is required.
stopped() {
  is_checked=''
  # The other command is now responsible for the cluster and for the record.
  if is_taken_over; then
    say "STOPPED at step $next, because another command has aborted or taken" \
      'over this run. Do not continue this script. Run ovnswap status.'
    return 0
  fi
  # An outdated script that has changed nothing must not touch the cluster.
  if [ "$1" != 3 ] || [ -z "$members_check" ] || [ -n "$has_passed" ]; then
    [ -z "$on_stop" ] || "$on_stop"
    note stopped
  fi
  case $unsafe in
    *" $next "*) say 'It is not safe to stop here. Continue soon.' ;;
  esac
  # The operator needs to know this to select the undo comment.
  [ "${started-}" = "$next" ] || say "This run has not started step $next."
  if [ "$1" = 3 ]; then
    say "STOPPED at step $next. Run ovnswap status, then create a new plan."
  else
    say "STOPPED at step $next. To continue, run:" \
      "sh $script $next${resume_uid:+ $resume_uid}"
  fi
}

# check_permissions: fail unless the API server allows all of $permissions.
check_permissions() { pinned until_so 30 'the permissions' denied_requests; }

denied_requests() (
  denied=''
  for request in $permissions; do
    verb=${request%%:*} resource=${request#*:}
    set -- "$verb" "${resource%%[/@]*}"
    case $resource in */*) part=${resource#*/} && set -- "$@" \
      "--subresource=${part%@*}" ;; esac
    case $resource in *@cluster) set -- "$@" --all-namespaces ;; esac
    answer=$(k auth can-i "$@" 2>&1) && continue
    printf '%s\n' "$answer" | grep -Eq '^no( |$)' || query_failed "$answer"
    denied="$denied, $verb ${resource%@*}"
  done
  [ -z "$denied" ] || give_up "missing RBAC permissions:${denied#,} ->" \
    "apply ovnswap's ci/rbac.yaml, and bind its roles to your user"
)

# check_record: read this run's record. Exit with code 4 after a takeover, which
# means that ovnswap has changed the state, or that a later script has started.
# The script holds no lock, so only the record shows an abort or a rollback.
check_record() (
  [ -n "$noted" ] && [ -n "$ovnswap_kubeconfig" ] || exit 0
  export KUBECONFIG="$ovnswap_kubeconfig"
  path="{.metadata.annotations['ovnswap/runs']}"
  runs=$(k get lease ovnswap --ignore-not-found -o "jsonpath=$path") || exit 1
  runs=$(printf '%s\n' "$runs" | sed -n "s/.*{\"run_id\":\"$run\"//p")
  case $runs in *'{"run_id":'*'"command":"sh plan.sh"'*) exit 4 ;; esac
  case ${runs%%'{"run_id":'*} in
    '' | *"\"state\":\"$noted\""* | *'"state":"running"'*) ;;
    *) exit 4 ;;
  esac
)

is_taken_over() { check_record 2>/dev/null; [ "$?" = 4 ]; }

# require_own_run: fail after a takeover, or if the record cannot be read.
require_own_run() (
  for delay in 1 2 3 0; do
    check_record && exit 0
    [ "$?" != 4 ] || exit 1
    sleep "$delay"
  done
  fail 'cannot verify that this run is still open (failed to read the Lease' \
    'ovnswap) -> check the connection to the API server'
)

# note STATE: record the progress, and warn the first time that this is denied.
# Fail after a takeover, so that the record stays closed.
note() {
  if record_progress "$1"; then
    [ -z "$changes" ] || noted=$1
    return 0
  fi
  require_own_run || return
  [ -n "$is_unrecorded" ] || {
    is_unrecorded=yes
    warn 'failed to record the progress on the Lease ovnswap, so ovnswap' \
      'status, resume and abort may not know this run -> check that you can' \
      'create and patch Leases. To roll back, follow the undo comments'
  }
}

# record_progress STATE: save the run on the Lease ovnswap, as ovnswap apply
# does. The records of other runs are kept.
record_progress() (
  [ -n "$changes" ] && [ -n "$verified_uid" ] || exit 0
  export KUBECONFIG="$ovnswap_kubeconfig"
  # Before a step runs, the cluster has just been verified.
  [ "$1" = running ] || [ "$(query_uid)" = "$verified_uid" ] || exit 0
  path="{.metadata.annotations['ovnswap/runs']}"
  runs=$(k get lease ovnswap -o "jsonpath=$path") ||
    kubectl -n "$ns" create -f - <<END || exit 1 # Keep unread records.
{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
 "metadata": {"name": "ovnswap"}, "spec": {}}
END
  own="{\"run_id\":\"$run\",$record,\"step\":\"$next/$steps $title\","
  own="$own\"who\":\"$(id -un)\",\"host\":\"$(uname -n)\",\"state\":\"$1\"}"
  others=$(printf %s "$runs" | sed "s/,*{\"run_id\":\"$run\"[^}]*}//
    s/]\$//; s/^\[,*//")
  k annotate lease ovnswap --overwrite "ovnswap/runs=[$others${others:+,}$own]"
) >/dev/null 2>&1

# phase NUMBER TEXT: ask for confirmation before step NUMBER.
phase() {
  [ "$1" -le "$next" ] || return 0
  title=$2
  # Check these first, so that a refusal is not recorded as a stopped run.
  if { [ -n "$changes" ] || { check_permissions && check_lock; }; } &&
    { [ "$1" -lt "$next" ] || person "$2"; }; then
    changes=yes is_checked=''
    return 0
  fi
  ! is_taken_over || stopped 1
  case $- in *i*) return 1 ;; esac
  exit 1
}
