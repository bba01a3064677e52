# The functions of KICK-QUORUM. See kick_quorum.py for the rule.

# await_kick_quorum nb|sb IP: wait until the members other than IP are healthy.
# If the caller has set asked=half, a healthy majority of them is enough.
await_kick_quorum() { until_so 90 "$1" trouble_of "$1" "$2"; }
