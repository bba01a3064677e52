# The functions of ADDRESSES-KEPT. See addresses_kept.py for the rule.

# confirm IPS: verify that NODE_IPS is still IPS, and that all are members.
confirm() (
  [ "$(ips)" = "$1" ] || fail "NODE_IPS is $(ips), expected $1"
  for db in nb sb; do
    members=$(ask "$db" | read_raft members)
    for ip in $(echo "$1" | tr , ' '); do
      echo "$members" | grep -qx "$ip" || fail "$ip is not a member of $db"
    done
  done
)
