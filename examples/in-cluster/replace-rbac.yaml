# The service account for replace.yaml. See docs/how-to/monitor.md.
#
#   kubectl apply -f replace-rbac.yaml
#
# Warning: pods/exec in Kube-OVN's namespace and the right to create hostPath pods are equivalent to root on the nodes.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ovnswap-replace, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ovnswap-replace}
rules:
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ovnswap-replace}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-replace}
subjects: [{kind: ServiceAccount, name: ovnswap-replace, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ovnswap-replace, namespace: kube-system}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create]} # The required verb depends on the Kubernetes release.
  - {apiGroups: [apps], resources: [deployments, daemonsets], verbs: [get, list, patch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ovnswap-replace, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-replace}
subjects: [{kind: ServiceAccount, name: ovnswap-replace, namespace: kube-system}]
