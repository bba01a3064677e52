# Prometheus rules for the CronJob in examples/in-cluster/backup.yaml. See docs/how-to/monitor.md.
# They use the metrics of kube-state-metrics, so they also detect a Job that is killed or never starts.
# To test the rules, run: promtool test rules backup_alerts_test.yaml
groups:
  - name: ovnswap-backup
    rules:
      # The CronJob has no time of last success until a Job has succeeded, so count from its creation.
      - record: cronjob:last_success_or_creation:timestamp_seconds
        expr: |
          max by (cluster, namespace, cronjob) (kube_cronjob_status_last_successful_time{cronjob="ovnswap-backup"})
            or max by (cluster, namespace, cronjob) (kube_cronjob_created{cronjob="ovnswap-backup"})

      - alert: OvnBackupFailed
        expr: |
          max by (cluster, namespace, cronjob) (kube_cronjob_status_last_schedule_time{cronjob="ovnswap-backup"})
            > cronjob:last_success_or_creation:timestamp_seconds
            unless max by (cluster, namespace, cronjob) (kube_cronjob_status_active{cronjob="ovnswap-backup"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The latest backup of the OVN databases failed.
          description: Read the log of the newest Job of the CronJob {{ $labels.namespace }}/{{ $labels.cronjob }}.

      - alert: OvnBackupTooOld
        expr: time() - cronjob:last_success_or_creation:timestamp_seconds > 13 * 3600 # Two intervals and one deadline.
        labels:
          severity: warning
        annotations:
          summary: No backup of the OVN databases has succeeded for 13 hours.
          description: Check that the CronJob {{ $labels.namespace }}/{{ $labels.cronjob }} is not suspended, and read its Jobs' logs.

      - alert: OvnBackupAbsent
        expr: absent(kube_cronjob_created{cronjob="ovnswap-backup"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Prometheus has no metrics about the backups of the OVN databases.
          description: Check that the CronJob ovnswap-backup exists, and that Prometheus scrapes kube-state-metrics.
