# Publish the cluster's status every two minutes through node-exporter's textfile collector.
# See docs/how-to/monitor.md.
#
#   IMAGE=... envsubst <status.yaml | kubectl apply -f -
#
# Warning: pods/exec in Kube-OVN's namespace is equivalent to root on the nodes.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ovnswap-status, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ovnswap-status}
rules:
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ovnswap-status}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-status}
subjects: [{kind: ServiceAccount, name: ovnswap-status, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ovnswap-status, namespace: kube-system}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create]} # The required verb depends on the Kubernetes release.
  - {apiGroups: [apps], resources: [deployments, daemonsets], verbs: [list]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [ovnswap], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ovnswap-status, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-status}
subjects: [{kind: ServiceAccount, name: ovnswap-status, namespace: kube-system}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: ovnswap-status, namespace: kube-system}
spec:
  schedule: "*/2 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0 # A failed collection is published as a metric, and the next Job tries again.
      activeDeadlineSeconds: 240 # A stuck Job would block all later collections.
      template:
        metadata:
          labels: {app.kubernetes.io/name: ovnswap, app.kubernetes.io/component: status}
        spec:
          serviceAccountName: ovnswap-status
          restartPolicy: Never
          hostNetwork: true # The pod network depends on the OVN databases.
          dnsPolicy: Default # Use the node's resolver, because cluster DNS runs on the pod network.
          enableServiceLinks: false
          nodeSelector: {ovnswap/metrics: "true"} # Label the nodes on which you have prepared the directory.
          tolerations:
            - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
            - {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: ovnswap
              image: "${IMAGE}"
              args:
                - status
                - --backend=kube
                - --context=in-cluster
                - --namespace=kube-system
                - --output=prometheus
                - --file=/textfile/ovnswap.prom # ovnswap replaces this file atomically, even if the collection fails.
              env:
                - name: OVNSWAP_ALLOW_CLUSTER
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: cluster-uid}}
                # Bypass the ClusterIP of the kubernetes Service, which depends on kube-proxy or on OVN.
                - name: KUBERNETES_SERVICE_HOST
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-host}}
                - name: KUBERNETES_SERVICE_PORT
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-port}}
              resources:
                requests: {cpu: 100m, memory: 192Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - {name: textfile, mountPath: /textfile}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: textfile # The value of node-exporter's --collector.textfile.directory. Group 65532 must be able to write to it.
              hostPath: {path: /var/lib/node_exporter/textfile_collector, type: Directory}
            - {name: tmp, emptyDir: {}}
