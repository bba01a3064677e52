# Back up nb and sb every six hours, and keep the backups of one week. See docs/how-to/monitor.md.
#
#   IMAGE=... envsubst <backup.yaml | kubectl apply -f -
#
# Warning: pods/exec in Kube-OVN's namespace is equivalent to root on the nodes.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ovnswap-backup, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ovnswap-backup}
rules:
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ovnswap-backup}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovnswap-backup}
subjects: [{kind: ServiceAccount, name: ovnswap-backup, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ovnswap-backup, namespace: kube-system}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create]} # The required verb depends on the Kubernetes release.
  - {apiGroups: [apps], resources: [deployments, daemonsets], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ovnswap-backup, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovnswap-backup}
subjects: [{kind: ServiceAccount, name: ovnswap-backup, namespace: kube-system}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ovnswap-backup, namespace: kube-system}
spec:
  # Choose a storageClassName whose volumes do not depend on the pod network.
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: ovnswap-backup, namespace: kube-system}
spec:
  schedule: "17 */6 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2 # A leader election can make one attempt fail.
      activeDeadlineSeconds: 3600 # A stuck Job would block all later backups.
      template:
        metadata:
          labels: {app.kubernetes.io/name: ovnswap, app.kubernetes.io/component: backup}
        spec:
          serviceAccountName: ovnswap-backup
          restartPolicy: Never
          hostNetwork: true # The pod network depends on the OVN databases.
          dnsPolicy: Default # Use the node's resolver, because cluster DNS runs on the pod network.
          enableServiceLinks: false
          tolerations:
            - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
            - {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: ovnswap
              image: "${IMAGE}"
              args:
                - backup
                - --context=in-cluster
                - --namespace=kube-system
                - --backups=/backups
                - --keep=28
              env:
                - name: OVNSWAP_ALLOW_CLUSTER
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: cluster-uid}}
                # Bypass the ClusterIP of the kubernetes Service, which depends on kube-proxy or on OVN.
                - name: KUBERNETES_SERVICE_HOST
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-host}}
                - name: KUBERNETES_SERVICE_PORT
                  valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-port}}
              # This request suits up to about 6,000 ports. Request 1.5 GiB for 60,000 ports.
              resources:
                requests: {cpu: 100m, memory: 256Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: ovnswap-backup}}
            - {name: tmp, emptyDir: {}}
