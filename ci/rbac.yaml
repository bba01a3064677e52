# The least that ovnswap needs, in three parts: look; operate (a procedure); clean (move the files of a node aside).
# The role ovnswap-logs is optional. It lets a run show the end of the log of a pod that restarts.
# Kube-OVN's namespace is kube-system here: put another one (cozy-kubeovn) in its place if that is where ovn-central is.
#
#   kubectl apply -f ci/rbac.yaml
#   kubectl -n kube-system create serviceaccount ovnswap      # or bind the roles to a user or group of yours
#
# Mind what these are worth: pods/exec in Kube-OVN's namespace, and pods with a hostPath, are root on the nodes. There is
# no other way to ask an ovsdb-server, and none to reach the files of a node. Bind them to operators only.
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
