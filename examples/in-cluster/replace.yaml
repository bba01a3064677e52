# Replace one ovn-central node unattended. Apply replace-rbac.yaml first. See docs/how-to/monitor.md.
#
#   IMAGE=... JOB_NAME=... OLD_NODE=... NEW_NODE=... envsubst <replace.yaml | kubectl apply -f -
#
# Each Job has its own claim, because a local volume of an earlier Job could be on the node that this Job removes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: "${JOB_NAME}", namespace: kube-system}
spec:
  # Choose a storageClassName whose volumes do not depend on the pod network.
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 5Gi}
---
apiVersion: batch/v1
kind: Job
metadata: {name: "${JOB_NAME}", namespace: kube-system}
spec:
  backoffLimit: 6
  # With a pod failure policy, the Job controller starts a new pod only after the previous one has terminated.
  podFailurePolicy:
    rules:
      # Do not retry after a failed final check (1), invalid input (2), a refusal (3) or a requested stop (4).
      - action: FailJob
        onExitCodes: {containerName: ovnswap, operator: In, values: [1, 2, 3, 4]}
      # Evictions and preemptions do not count towards backoffLimit.
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  template:
    metadata:
      labels: {app.kubernetes.io/name: ovnswap, app.kubernetes.io/component: replace}
    spec:
      serviceAccountName: ovnswap-replace
      restartPolicy: Never
      hostNetwork: true # The pod network depends on the OVN databases.
      dnsPolicy: Default # Use the node's resolver, because cluster DNS runs on the pod network.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 600 # After SIGTERM, the run continues to its next safe point.
      priorityClassName: system-cluster-critical
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchFields: [{key: metadata.name, operator: NotIn, values: ["${OLD_NODE}"]}]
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
            - apply
            - replace
            - "${OLD_NODE}"
            - "--with=${NEW_NODE}"
            - --backend=kube
            - --context=in-cluster
            - --namespace=kube-system
            - --yes
            - --unattended
          env:
            - name: OVNSWAP_ALLOW_CLUSTER
              valueFrom: {configMapKeyRef: {name: ovnswap, key: cluster-uid}}
            # Bypass the ClusterIP of the kubernetes Service, which depends on kube-proxy or on OVN.
            - name: KUBERNETES_SERVICE_HOST
              valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-host}}
            - name: KUBERNETES_SERVICE_PORT
              valueFrom: {configMapKeyRef: {name: ovnswap, key: api-server-port}}
            - name: OVNSWAP_NODE_NAME # ovnswap refuses to remove this node.
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: XDG_STATE_HOME, value: /state} # Each attempt writes its journal and backups to /state/ovnswap/RUN.
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: state, mountPath: /state}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: state, persistentVolumeClaim: {claimName: "${JOB_NAME}"}}
        - {name: tmp, emptyDir: {}}
