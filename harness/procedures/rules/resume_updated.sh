# The functions of RESUME-UPDATED. See resume_updated.py for the rule.

# require_updated: fail if a pod is outdated, or Kubernetes counts it as such.
require_updated() (
  old=$(old_pods)
  [ -z "$old" ] || fail "cannot resume the rollout with outdated pods: $old"
  until_so 60 'every pod to be updated' uncounted_pods
)

# uncounted_pods: print a reason to wait unless Kubernetes counts every
# scheduled pod as updated. Unlike old_pods, it compares the whole template.
uncounted_pods() (
  rows=$(pods) || query_failed "$rows"
  versions='{.metadata.generation} {.status.observedGeneration}'
  state=$(central "$versions {.status.updatedReplicas}") ||
    query_failed 'error: failed to read ovn-central'
  # shellcheck disable=SC2086 # Word splitting is intended.
  set -- $state
  [ "$1" = "$2" ] || query_failed 'the status of ovn-central is not current'
  [ "$(echo "$rows" | awk -F'|' '$2 && $7 == ""' | wc -l)" -le "${3:-0}" ] ||
    echo 'the pod template has another change, so resuming would restart' \
      'members without health checks -> create a new plan'
)
