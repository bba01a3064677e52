# Prometheus rules for the metrics of `ovnswap status -o prometheus`. See docs/how-to/monitor.md.
# They assume a collection at least every 5 minutes. If one Prometheus monitors several clusters, each cluster's series
# need a `cluster` label. To test the rules, run: promtool test rules alerts_test.yaml
groups:
  - name: ovnswap
    rules:
      # A CronJob leaves a textfile on every node where it has run. The alerts ignore all but the newest collection.
      - record: instance:ovnswap_collection_timestamp_seconds:superseded
        expr: |
          ovnswap_collection_timestamp_seconds
            < on (cluster) group_left () max by (cluster) (ovnswap_collection_timestamp_seconds)

      - alert: OvnDatabaseNoQuorum
        expr: |
          min by (cluster, database) (
            ovnswap_raft_has_quorum
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The OVN {{ $labels.database }} database has no quorum and cannot commit writes.
          description: Run `ovnswap status` for the cause and the fix. Do not delete any database files.

      - alert: OvnDatabaseDataAtRisk
        expr: |
          max by (cluster, id) (
            ovnswap_findings{verdict="refused", id=~"second-cluster|two-leaders|inconsistent-data|LAST-COPY"}
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The OVN databases have a split brain or inconsistent data ({{ $labels.id }}).
          description: Run `ovnswap status` for the cause and the fix. Do not restart pods or delete any database files.

      - alert: OvnClientCannotConnect
        expr: |
          max by (cluster) (
            ovnswap_findings{verdict="refused", id="client-cannot-connect"}
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) > 0
        for: 5m # During a node replacement, a client's old pod can briefly lack the leader.
        labels:
          severity: critical
        annotations:
          summary: A Kube-OVN client cannot reach the OVN databases, so new pods may get no network.
          description: Its OVN_DB_IPS lacks a leader or lists no member. Run `ovnswap status` for the fix.

      # This rule has no `id` label, because its timer must keep running while one finding turns into another.
      - alert: OvnDatabaseBlockingFinding
        expr: |
          sum by (cluster) (
            ovnswap_findings{verdict="refused"}
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) > 0
        for: 15m # A rollout or a node replacement causes blocking findings for a few minutes.
        labels:
          severity: warning
        annotations:
          summary: ovn-central has a problem that blocks changes.
          description: Do not restart or drain an ovn-central node. Run `ovnswap status` for the cause and the fix.

      - alert: OvnDatabaseCannotTolerateFailure
        expr: |
          min by (cluster, database) (
            (ovnswap_raft_tolerated_failures and ovnswap_raft_has_quorum == 1)
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) == 0
        for: 15m # A rollout or a node replacement causes this state for a few minutes.
        labels:
          severity: warning
        annotations:
          summary: The OVN {{ $labels.database }} database will lose quorum if one more server fails.
          description: Do not restart or drain an ovn-central node. Run `ovnswap status` for the cause and the fix.

      - alert: OvnDatabaseStaleMember
        expr: |
          max by (cluster, database) (
            ovnswap_raft_stale_members
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The OVN {{ $labels.database }} database has a stale member.
          description: A server that no longer exists still counts toward the quorum size. Run `ovnswap status` for the fix.

      - alert: OvnswapCollectionFailed
        expr: |
          min by (cluster) (
            ovnswap_collection_success
              unless on (cluster, job, instance) instance:ovnswap_collection_timestamp_seconds:superseded
          ) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: ovnswap cannot determine the state of the OVN databases.
          description: The database alerts may not fire. Read the log of the collection, or run `ovnswap status`.

      - alert: OvnswapCollectionStale
        expr: time() - max by (cluster) (ovnswap_collection_timestamp_seconds) > 15 * 60
        labels:
          severity: warning
        annotations:
          summary: The metrics of the OVN databases are more than 15 minutes old.
          description: The database alerts use outdated values. Check the CronJob or timer that runs `ovnswap status`.

      - alert: OvnswapCollectionAbsent
        expr: absent(ovnswap_collection_timestamp_seconds)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Prometheus has no metrics about the OVN databases.
          description: Check that `ovnswap status -o prometheus` runs, and that Prometheus scrapes its output.
