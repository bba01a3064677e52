# The functions of OTHERS-HEALTHY. See others_healthy.py for the rule.

require_health() {
  why=$(trouble ${ignored_ip:+"$ignored_ip"})
  [ -z "$why" ] || query_failed "$why"
}
