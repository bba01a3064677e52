# Run with: promtool test rules alerts_test.yaml
# The clock starts at Unix time 0, so "0+60x40" is the timestamp of a collection that runs every minute.
rule_files:
  - alerts.yaml
evaluation_interval: 1m

tests:
  - name: healthy cluster raises no alert
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_success', values: 1x40}
      - {series: 'ovnswap_collection_timestamp_seconds', values: 0+60x40}
      - {series: 'ovnswap_raft_has_quorum{database="nb"}', values: 1x40}
      - {series: 'ovnswap_raft_tolerated_failures{database="nb"}', values: 1x40}
      - {series: 'ovnswap_raft_stale_members{database="nb"}', values: 0x40}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: quorum loss raises only the critical alert
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds', values: 0+60x40}
      - {series: 'ovnswap_raft_has_quorum{database="nb"}', values: 1x40}
      - {series: 'ovnswap_raft_has_quorum{database="sb"}', values: 1x4 0x35}
      - {series: 'ovnswap_raft_tolerated_failures{database="sb"}', values: 1x4 0x35}
    alert_rule_test:
      - {alertname: OvnDatabaseNoQuorum, eval_time: 5m, exp_alerts: []}
      - alertname: OvnDatabaseNoQuorum
        eval_time: 6m
        exp_alerts:
          - exp_labels: {database: sb, severity: critical}
            exp_annotations:
              summary: The OVN sb database has no quorum and cannot commit writes.
              description: Run `ovnswap status` for the cause and the fix. Do not delete any database files.
      - {alertname: OvnDatabaseCannotTolerateFailure, eval_time: 30m, exp_alerts: []}

  - name: lost fault tolerance raises an alert only if it outlasts a rollout
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds', values: 0+60x40}
      - {series: 'ovnswap_raft_has_quorum{database="nb"}', values: 1x40}
      - {series: 'ovnswap_raft_has_quorum{database="sb"}', values: 1x40}
      - {series: 'ovnswap_raft_tolerated_failures{database="nb"}', values: 0x40}
      - {series: 'ovnswap_raft_tolerated_failures{database="sb"}', values: 0x10 1x29}
    alert_rule_test:
      - {alertname: OvnDatabaseCannotTolerateFailure, eval_time: 10m, exp_alerts: []}
      - alertname: OvnDatabaseCannotTolerateFailure
        eval_time: 15m
        exp_alerts:
          - exp_labels: {database: nb, severity: warning}
            exp_annotations:
              summary: The OVN nb database will lose quorum if one more server fails.
              description: Do not restart or drain an ovn-central node. Run `ovnswap status` for the cause and the fix.

  - name: stale member raises an alert while the CronJob moves to another node
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds{instance="a"}', values: 0+60x9 540x30}
      - {series: 'ovnswap_raft_stale_members{instance="a", database="nb"}', values: 1x40}
      - {series: 'ovnswap_collection_timestamp_seconds{instance="b"}', values: _x10 600+60x30}
      - {series: 'ovnswap_raft_stale_members{instance="b", database="nb"}', values: _x10 1x30}
    alert_rule_test:
      - {alertname: OvnDatabaseStaleMember, eval_time: 14m, exp_alerts: []}
      - alertname: OvnDatabaseStaleMember
        eval_time: 15m
        exp_alerts:
          - exp_labels: {database: nb, severity: warning}
            exp_annotations:
              summary: The OVN nb database has a stale member.
              description: A server that no longer exists still counts toward the quorum size. Run `ovnswap status` for the fix.

  - name: old textfiles on other nodes raise no alert
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds{instance="a"}', values: 0x40}
      - {series: 'ovnswap_collection_success{instance="a"}', values: 0x40}
      - {series: 'ovnswap_raft_has_quorum{instance="a", database="nb"}', values: 0x40}
      - {series: 'ovnswap_raft_has_quorum{instance="a", database="sb"}', values: 1x40}
      - {series: 'ovnswap_raft_tolerated_failures{instance="a", database="sb"}', values: 0x40}
      - {series: 'ovnswap_raft_stale_members{instance="a", database="sb"}', values: 1x40}
      - {series: 'ovnswap_collection_timestamp_seconds{instance="b"}', values: 0+60x40}
      - {series: 'ovnswap_collection_success{instance="b"}', values: 1x40}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: repeated collection failures raise an alert
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds', values: 0+60x40}
      - {series: 'ovnswap_collection_success', values: 0x40}
    alert_rule_test:
      - {alertname: OvnswapCollectionFailed, eval_time: 9m, exp_alerts: []}
      - alertname: OvnswapCollectionFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: ovnswap cannot determine the state of the OVN databases.
              description: The database alerts may not fire. Read the log of the collection, or run `ovnswap status`.

  - name: stopped CronJob raises an alert although another cluster is current
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds{cluster="east"}', values: 0x40}
      - {series: 'ovnswap_collection_timestamp_seconds{cluster="west"}', values: 0+60x40}
    alert_rule_test:
      - {alertname: OvnswapCollectionStale, eval_time: 15m, exp_alerts: []}
      - alertname: OvnswapCollectionStale
        eval_time: 16m
        exp_alerts:
          - exp_labels: {cluster: east, severity: warning}
            exp_annotations:
              summary: The metrics of the OVN databases are more than 15 minutes old.
              description: The database alerts use outdated values. Check the CronJob or timer that runs `ovnswap status`.

  - name: missing metrics raise an alert
    interval: 1m
    input_series:
      - {series: 'ovnswap_collection_timestamp_seconds', values: 0+60x4 stale}
    alert_rule_test:
      - {alertname: OvnswapCollectionAbsent, eval_time: 19m, exp_alerts: []}
      - alertname: OvnswapCollectionAbsent
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Prometheus has no metrics about the OVN databases.
              description: Check that `ovnswap status -o prometheus` runs, and that Prometheus scrapes its output.
