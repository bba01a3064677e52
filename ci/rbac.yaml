# The minimum permissions that ovnswap needs:
#
#   ovnswap-observe   Read the state of the cluster.
#   ovnswap-operate   Run a procedure, with `ovnswap apply` or from an exported script or runbook.
#   ovnswap-clean     Create the pod that moves a node's database files aside, and the pod of `verify --canary`.
#   ovnswap-logs      Optional: show the last log lines of a pod that keeps restarting.
#   ovnswap-ports     Optional: compare the ports in nb with pods and subnets, in `verify` and after a restore or a recovery.
#   ovnswap-retire    Optional: drain and delete a node, in an export of `remove --from-kubernetes`.
#
# If ovn-central runs in another namespace, such as cozy-kubeovn, change each `namespace: kube-system` below. Then run:
#
#   kubectl apply -f ci/rbac.yaml
#   kubectl -n kube-system create serviceaccount ovnswap      # Or bind the roles to your own user or group.
#
# Warning: pods/exec in Kube-OVN's namespace and the right to create hostPath pods are equivalent to root on the nodes.
# ovnswap needs them to query ovsdb-server and to access the database files. Grant these roles only to administrators.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnswap-observe
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovnswap-observe
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [get, list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnswap-operate
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovnswap-operate
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch, delete]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create, update]
  # Only the kubectl commands of an export need the following rules.
  - apiGroups: [""]
    resources: [pods]
    verbs: [watch]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [watch]
  - apiGroups: [apps]
    resources: [deployments/scale]
    verbs: [patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovnswap-clean
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovnswap-observe
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-observe}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovnswap-observe
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-observe}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovnswap-operate
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-operate}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovnswap-operate
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-operate}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovnswap-clean
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-clean}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovnswap-logs
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovnswap-logs
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-logs}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnswap-ports
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [kubeovn.io]
    resources: [ips, vips, subnets]
    verbs: [list]
  - apiGroups: [kubevirt.io]
    resources: [virtualmachines]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovnswap-ports
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-ports}
subjects: [{kind: ServiceAccount, name: ovnswap, namespace: kube-system}]
---
# This role has no binding, because it allows evicting any pod. To grant it:
#   kubectl create clusterrolebinding ovnswap-retire --clusterrole ovnswap-retire --serviceaccount kube-system:ovnswap
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovnswap-retire
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [get]
