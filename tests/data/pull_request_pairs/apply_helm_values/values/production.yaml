# Values for the production cluster, which has five ovn-central members.
ipv4:
  POD_CIDR: 10.16.0.0/16
  POD_GATEWAY: 10.16.0.1
  SVC_CIDR: 10.96.0.0/12
  JOIN_CIDR: 100.64.0.0/16

OPENVSWITCH_DIR: /etc/origin/openvswitch
OVN_DIR: /etc/origin/ovn

# The sb server needs more memory during compaction than the default limit allows.
ovn-central:
  requests:
    memory: 1Gi
  limits:
    memory: 8Gi
