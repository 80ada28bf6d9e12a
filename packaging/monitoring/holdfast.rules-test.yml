# Run by: promtool test rules holdfast.rules-test.yml
rule_files: [holdfast.rules.yml]
evaluation_interval: 15s
tests:
  - name: nothing is wrong
    interval: 15s
    input_series:
      - {series: 'holdfast_protected{instance="a"}', values: '1x40'}
      - {series: 'holdfast_source_waiting_seconds{instance="a"}', values: '0x40'}
      - {series: 'holdfast_disk_size_bytes{instance="a"}', values: '100x40'}
      - {series: 'holdfast_disk_free_bytes{instance="a"}', values: '50x40'}
      - {series: 'holdfast_replica_lag_seconds{instance="a",replica="7"}', values: '2x40'}
      - {series: 'holdfast_replica_delay_seconds{instance="a",replica="7"}', values: '0x40'}
      - {series: 'holdfast_replica_lag_seconds{instance="a",replica="8"}', values: '601x40'}
      - {series: 'holdfast_replica_delay_seconds{instance="a",replica="8"}', values: '600x40'}
      - {series: 'holdfast_leader{instance="a"}', values: '1x40'}
      - {series: 'holdfast_leader{instance="b"}', values: '0x40'}
      - {series: 'up{job="holdfast",instance="a"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 10m, exp_samples: [{labels: '{}', value: 0}]}
  - name: the source is lost
    interval: 15s
    input_series:
      - {series: 'holdfast_protected{instance="a"}', values: '1x10 0x20'}
    alert_rule_test:
      - {alertname: HoldfastNotProtected, eval_time: 2m, exp_alerts: []}
      - alertname: HoldfastNotProtected
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Commits are not protected. If the source is lost now, so are its newest transactions.
              action: "Run: holdfast status"
  - name: all nodes are lost
    interval: 15s
    input_series:
      - {series: 'up{job="holdfast"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="HoldfastUnknown",alertstate="firing"} > 0', eval_time: 3m, exp_samples: [{labels: 'ALERTS{alertname="HoldfastUnknown",alertstate="firing",severity="critical"}', value: 1}]}
  - name: a node is missing, and commits wait
    interval: 15s
    input_series:
      # Without a leader both nodes report it, and there is one alert.
      - {series: 'holdfast_problem{instance="a",kind="member_unreachable",severity="warning",subject="node 3"}', values: '1x20'}
      - {series: 'holdfast_problem{instance="b",kind="member_unreachable",severity="warning",subject="node 3"}', values: '1x20'}
      - {series: 'holdfast_source_waiting_seconds{instance="a"}', values: '0+15x20'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="HoldfastProblem",alertstate="firing",severity="warning",subject="node 3"})', eval_time: 2m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertname="HoldfastCommitsWait",alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{}', value: 1}]}
  - name: limits of a node
    interval: 1m
    input_series:
      # 90 bytes an hour: 300 are gone in less than four hours
      - {series: 'holdfast_disk_free_bytes{instance="a"}', values: '300-1.5x90'}
      - {series: 'holdfast_disk_size_bytes{instance="a"}', values: '1000x90'}
      - {series: 'holdfast_disk_free_bytes{instance="b"}', values: '40x90'}
      - {series: 'holdfast_disk_size_bytes{instance="b"}', values: '1000x90'}
      - {series: 'holdfast_replica_lag_seconds{instance="a",replica="7"}', values: '400x90'}
      - {series: 'holdfast_replica_delay_seconds{instance="a",replica="7"}', values: '0x90'}
      - {series: 'holdfast_replica_unsent_seconds{instance="a",replica="9"}', values: '400x90'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing",alertname!="HoldfastUnknown"})'
        eval_time: 85m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskFullSoon"}', value: 2}
          - {labels: '{alertname="HoldfastReplicaLag"}', value: 1}
          - {labels: '{alertname="HoldfastReplicaReadsSlowly"}', value: 1}
  - name: when the disk will be full
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_free_bytes{instance="filling"}', values: '39600-60x60'} # a byte each second
      - {series: 'holdfast_disk_free_bytes{instance="steady"}', values: '500x60'}
      - {series: 'holdfast_disk_free_bytes{instance="purged"}', values: '500+60x60'}
    promql_expr_test:
      - expr: 'round(instance:holdfast_disk_full:seconds)'
        eval_time: 60m
        exp_samples:
          - {labels: '{instance="filling"}', value: 36000}
          - {labels: '{instance="steady"}', value: .inf}
          - {labels: '{instance="purged"}', value: .inf}
      - {expr: 'ALERTS{alertname="HoldfastDiskFullSoon"}', eval_time: 60m, exp_samples: []}
  - name: one of two clusters is lost as a whole
    interval: 15s
    input_series:
      - {series: 'holdfast_protected{cluster="east"}', values: '1x20'}
      - {series: 'up{job="holdfast",cluster="east"}', values: '1x20'}
      - {series: 'up{job="holdfast",cluster="west"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{cluster="west"}', value: 1}]}
  - name: machines answer, but of two of their clusters no node tells the verdict
    interval: 15s
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: '1x20'}
      - {series: 'holdfast_node_up{instance="a",cluster="east"}', values: '1x20'}
      - {series: 'holdfast_node_up{instance="b",cluster="east"}', values: '0x20'}
      - {series: 'holdfast_protected{instance="a",cluster="east"}', values: '1x20'}
      - {series: 'holdfast_node_up{instance="a",cluster="west"}', values: '0x20'}
      - {series: 'holdfast_node_up{instance="a",cluster="north"}', values: '1x20'}
    alert_rule_test:
      - alertname: HoldfastUnknown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: north}
            exp_annotations:
              summary: "north: Prometheus reaches no leader, so it is unknown whether commits are protected."
              action: "Run: holdfast -C north status. If that reports no fault, run holdfast generate prometheus again."
          - exp_labels: {severity: critical, cluster: west}
            exp_annotations:
              summary: "west: Prometheus reaches no leader, so it is unknown whether commits are protected."
              action: "Run: holdfast -C west status. If that reports no fault, run holdfast generate prometheus again."
  - name: the leader has a certificate that Prometheus does not know
    interval: 1m
    input_series:
      - {series: 'up{job="holdfast",instance="a"}', values: '1x20'}
      - {series: 'up{job="holdfast",instance="b"}', values: '0x20'}
      - {series: 'holdfast_leader{instance="a"}', values: '0x20'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HoldfastTargetDown"}', value: 1}
          - {labels: '{alertname="HoldfastUnknown"}', value: 1}
  - name: no node leads
    interval: 15s
    input_series:
      - {series: 'holdfast_problem{instance="a",kind="no_leader",severity="critical",subject="cluster"}', values: '1x20'}
      - {series: 'holdfast_writes_down_seconds{instance="a"}', values: '8+15x20'}
      - {series: 'holdfast_leader{instance="a"}', values: '0x20'}
      - {series: 'holdfast_leader{instance="b"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="HoldfastCommitsWait",alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{}', value: 1}]}
  - name: the leader of one cluster reports that writes are down, and in another only a node that is cut off does
    interval: 15s
    input_series:
      - {series: 'holdfast_writes_down_seconds{cluster="east",instance="a"}', values: '5+15x20'}
      - {series: 'holdfast_leader{cluster="east",instance="a"}', values: '1x20'}
      - {series: 'holdfast_writes_down_seconds{cluster="west",instance="a"}', values: '8+15x20'}
      - {series: 'holdfast_leader{cluster="west",instance="a"}', values: '0x20'}
      - {series: 'holdfast_leader{cluster="west",instance="b"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertname=~"HoldfastWritesDown|HoldfastCommitsWait",alertstate="firing"})', eval_time: 1m, exp_samples: [{labels: '{cluster="east"}', value: 1}]}
  - name: one archive is too slow, and the source of another is idle
    interval: 15s
    input_series:
      - {series: 'holdfast_archive_lag_seconds{cluster="east"}', values: '3600+10x40'}
      - {series: 'holdfast_archive_lag_seconds{cluster="west"}', values: '0x40'}
      - {series: 'holdfast_archive_last_timestamp_seconds{cluster="west"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertname="HoldfastArchiveLag",alertstate="firing"})', eval_time: 8m, exp_samples: [{labels: '{cluster="east"}', value: 1}]}
  - name: one cluster has neither a recent backup nor a recent rehearsal
    interval: 1m
    input_series:
      - {series: 'holdfast_problem{cluster="east",kind="backup_overdue"}', values: '1x1500'}
      - {series: 'holdfast_problem{cluster="west",kind="backup_overdue"}', values: '1x60'}
      - {series: 'holdfast_backup_rehearsed_timestamp_seconds{cluster="east"}', values: '-3100000x20'}
      - {series: 'holdfast_backup_rehearsed_timestamp_seconds{cluster="west"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertname="HoldfastBackupOverdue",alertstate="firing"})', eval_time: 1450m, exp_samples: [{labels: '{cluster="east"}', value: 1}]}
      - {expr: 'count by (cluster) (ALERTS{alertname="HoldfastRehearsalOld",alertstate="firing"})', eval_time: 8m, exp_samples: [{labels: '{cluster="east"}', value: 1}]}
  - name: a failover is reported at once, even if it is acknowledged at once; a node that catches up is none
    interval: 1m
    input_series:
      - {series: 'holdfast_failovers_total{cluster="east",instance="a"}', values: '4x29 5x40'}
      - {series: 'holdfast_failovers_total{cluster="west",instance="a"}', values: '4x70'}
      - {series: 'holdfast_failovers_total{cluster="west",instance="b"}', values: '4x28 0 4x40'}
      - {series: 'holdfast_failovers_total{cluster="north",instance="a"}', values: '1x70'}
      - {series: 'holdfast_problem{cluster="north",kind="failover",severity="warning"}', values: '_x40 1x30'}
    alert_rule_test:
      - {alertname: HoldfastFailover, eval_time: 29m, exp_alerts: []}
      - alertname: HoldfastFailover
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: east}
            exp_annotations:
              summary: "east: The source has failed, and was replaced automatically."
              action: "Run: holdfast -C east history"
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertstate="firing",cluster!=""})', eval_time: 60m, exp_samples: [{labels: '{cluster="north"}', value: 1}]}
  - name: a replica reboots, and another stays down
    interval: 15s
    input_series:
      - {series: 'holdfast_problem{cluster="east",kind="replica_stopped",severity="warning"}', values: '1x6 stale'}
      - {series: 'holdfast_problem{cluster="west",kind="replica_stopped",severity="warning"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'count by (cluster) (last_over_time(ALERTS{alertname="HoldfastProblem",alertstate="firing"}[1h]))', eval_time: 4m, exp_samples: [{labels: '{cluster="west"}', value: 1}]}
