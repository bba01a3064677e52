# Pause, resume and scale the ovn-central Deployment.

# override_min_ready: set minReadySeconds to 30. Save the previous value in an
# annotation, from which restore_min_ready or ovnswap resume restores it.
override_min_ready() (
  now=$(central '{.spec.minReadySeconds}') || fail 'failed to read ovn-central'
  case $now in
    30) ;;
    31536000) hold ;;
    '' | 0) patch_min_ready 30 null ;;
    *) patch_min_ready 30 "\"$now\"" ;;
  esac
)

# restore_min_ready: restore minReadySeconds if it is 30, or another value that
# a run has recorded as temporary.
restore_min_ready() (
  now=$(central '{.spec.minReadySeconds}') &&
    saved=$(saved_min_ready previous) && ours=$(saved_min_ready temporary) ||
    fail 'failed to read ovn-central'
  printf '%s\n' "$saved" | grep -Eqx '[0-9]+' || saved=0
  [ "$now" != "$saved" ] || exit 0
  [ "$now" != 31536000 ] || { end_hold '' && now=30; } || exit
  case $now in 30 | "${ours:-30}") patch_min_ready "$saved" null ;; esac
)

saved_min_ready() {
  central "{.metadata.annotations['ovnswap/$1-min-ready-seconds']}"
}

patch_min_ready() (
  meta="\"ovnswap/previous-min-ready-seconds\":$2,"
  meta="$meta\"ovnswap/temporary-min-ready-seconds\":null"
  patch_central "$meta" "\"minReadySeconds\":$1"
)

# patch_central ANNOTATIONS FIELDS: patch the annotations and the spec.
patch_central() {
  k patch deployment ovn-central \
    -p "{\"metadata\":{\"annotations\":{$1}},\"spec\":{$2}}"
}

# hold: pause the rollout, retrying for up to 60 seconds. This also restores the
# fields that release_first has changed.
hold() { until_so 60 'the rollout to pause' try_pause; }

try_pause() {
  case $(central '{.spec.paused} {.spec.minReadySeconds}') in
    *' 31536000') end_hold '"paused":true,' ;;
    'true '*) ;;
    *) k rollout pause deployment/ovn-central ;;
  esac >&2 || echo 'kubectl failed'
}

# release_first: resume the rollout for its first pod only, even if this script
# is killed. The same patch sets minReadySeconds to a year, so that the new pod
# does not count as available. Kubernetes requires a longer progress deadline.
release_first() (
  fields='{.spec.paused} {.spec.minReadySeconds}'
  now=$(central "$fields {.spec.progressDeadlineSeconds}") ||
    fail 'failed to read ovn-central'
  deadline=${now##* }
  case $now in 'true 30 '?*) ;; *) release; exit ;; esac
  meta='' spec='"paused":false,"minReadySeconds":31536000'
  if [ "$deadline" -le 31536000 ]; then
    meta="\"ovnswap/previous-progress-deadline-seconds\":\"$deadline\""
    spec="$spec,\"progressDeadlineSeconds\":31536001"
  fi
  patch_central "$meta" "$spec"
)

# end_hold FIELDS: revert what release_first has set, except for the pause.
# FIELDS are further fields of the spec.
end_hold() (
  key=ovnswap/previous-progress-deadline-seconds
  saved=$(central "{.metadata.annotations['$key']}") &&
    deadline=$(central '{.spec.progressDeadlineSeconds}') || exit
  # kubectl rollout undo can bring back the annotation of an earlier hold.
  [ "$deadline" = 31536001 ] || saved=''
  spec="$1\"minReadySeconds\":30"
  if printf '%s\n' "$saved" | grep -Eqx '[0-9]+'; then
    spec="$spec,\"progressDeadlineSeconds\":$saved"
  fi
  patch_central "\"$key\":null" "$spec"
)

# release: resume the rollout if it is paused.
release() {
  [ "$(central '{.spec.minReadySeconds}')" != 31536000 ] || hold || return
  paused=$(central '{.spec.paused}') || fail 'failed to read ovn-central'
  [ "$paused" = true ] || return 0
  k rollout resume deployment/ovn-central
}

# resume: resume the rollout permanently. Refuse if outdated pods remain,
# because they would restart without health checks.
resume() (
  require_updated && release
)

# mark_old_pods: give the pods on the old nodes the lowest deletion cost. If a
# remaining member fails just before the scale-down, it then keeps its pod.
mark_old_pods() (
  rows=$(pods) || fail "$rows"
  for pod in $(echo "$rows" | awk -F'|' -v old=" $old_ips " \
    '$3 != "" && $7 == "" && index(old, " " $3 " ") { print $1 }'); do
    k annotate pod "$pod" --overwrite \
      controller.kubernetes.io/pod-deletion-cost=-1000 || exit
  done
)

# scale_in REPLICAS: scale down as soon as that deletes no Ready pod.
scale_in() (
  now=$(central '{.spec.replicas}') && [ -n "$now" ] ||
    fail 'failed to read the replica count of ovn-central'
  [ "$now" -gt "$1" ] || exit 0
  until_so 180 'a pod that is safe to delete' scale_in_blocker "$1" &&
    mark_old_pods &&
    k scale deployment ovn-central --replicas="$1" &&
    until_so 300 'the surplus pod to be deleted' surplus_pods "$1"
)

# surplus_pods REPLICAS: print a reason to wait while there are more pods.
surplus_pods() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" | awk -F'|' -v n="$1" '
    $7 == "" { all++ }
    END { if (all > n) print "ovn-central still has " all " pods" }'
)

no_pod() { [ -n "$(pod_on "$1")" ] || echo 'not scheduled yet'; }

wait_pod() {
  until_so 120 "a pod on $1" no_pod "$1" && in_order "$(address_of "$1")"
}

still_ready() (
  rows=$(pods) || query_failed "$rows"
  echo "$rows" |
    awk -F'|' -v n="$1" '$2 == n && $7 == "" && $5 == "True" { print $1 }'
)

wait_not_ready() {
  until_so 180 "the pod on $1 to be NotReady" still_ready "$1" && return
  pod=$(pod_on "$1") && [ -n "$pod" ] && k delete pod "$pod"
}

# protect_cluster: prepare the cluster for a stop of the script. Pause the
# rollout again if another client resumed it during the steps in $paused_steps.
# Then move the leaders to members that the write clients list.
protect_cluster() (
  [ -n "$changes" ] && [ -n "$verified_uid" ] || exit 0
  export KUBECONFIG="$ovnswap_kubeconfig"
  [ "$(query_uid 2>/dev/null)" = "$verified_uid" ] || exit 0
  case $paused_steps in *" $next "*) [ -z "$(old_pods)" ] || hold ;; esac
  try_for 20 unreachable_leaders
)
