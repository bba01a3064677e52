# The functions of ADDRESS-LISTED. See address_listed.py for the rule.

# require_listed IP IPS: exit unless IPS, the Deployment's NODE_IPS, lists IP.
require_listed() {
  case ,$2, in *",$1,"*) return 0 ;; esac
  give_up "NODE_IPS of ovn-central is $2, which lacks the member $1 (its" \
    'next pod could not start) -> stop the tool that sets NODE_IPS, and' \
    'restore the value from the plan'
}
