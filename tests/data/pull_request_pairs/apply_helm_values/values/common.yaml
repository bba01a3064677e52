# Values for all our clusters. The file of each cluster overrides them.
namespace: kube-system

# MASTER_NODES is empty, so the chart lists the nodes that have this label.
MASTER_NODES: ""
MASTER_NODES_LABEL: kube-ovn/role=master

networking:
  NET_STACK: ipv4
  TUNNEL_TYPE: geneve
  ENABLE_SSL: false
  ENABLE_COMPACT: false

ovn-central:
  requests:
    cpu: 300m
    memory: 200Mi
  limits:
    cpu: "3"
    memory: 4Gi
