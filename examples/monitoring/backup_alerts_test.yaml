# Run with: promtool test rules backup_alerts_test.yaml
# The CronJob is created at Unix time 0. Samples are 5 minutes apart, so "_x12 3600x71" is 3600 from the first hour on.
rule_files:
  - backup_alerts.yaml
evaluation_interval: 5m

tests:
  - name: slow but successful backup raises no alert
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x36}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: _x12 3600x24}
      - {series: 'kube_cronjob_status_active{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x11 1x5 0x18}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: _x18 5390x18}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: []

  - name: failed backup raises an alert until the next one succeeds
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x36}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: 60x11 3600x11 7200x12}
      - {series: 'kube_cronjob_status_active{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x36}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: 90x23 7230x12}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="OvnBackupFailed"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 130m
        exp_samples: []

  - name: backup that has never succeeded raises both alerts
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x170}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: _x12 3600x158}
      - {series: 'kube_cronjob_status_active{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x170}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="OvnBackupFailed"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 14h
        exp_samples: [{labels: '{alertname="OvnBackupFailed"}', value: 1}, {labels: '{alertname="OvnBackupTooOld"}', value: 1}]

  - name: suspended CronJob raises an alert after 13 hours
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x170}
      - {series: 'kube_cronjob_status_last_schedule_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: 60x170}
      - {series: 'kube_cronjob_status_active{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x170}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="kube-system", cronjob="ovnswap-backup"}', values: 90x170}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 13h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 785m
        exp_samples: [{labels: '{alertname="OvnBackupTooOld"}', value: 1}]

  - name: deleted CronJob raises an alert
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{namespace="kube-system", cronjob="ovnswap-backup"}', values: 0x11 stale}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="OvnBackupAbsent"}', value: 1}]
