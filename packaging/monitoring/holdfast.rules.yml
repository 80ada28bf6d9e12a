# Alerts for Prometheus: list this file under rule_files. It expects the job name "holdfast", with all machines as its
# targets. Their metrics have the label "cluster". If the targets are nodes with an [http] section of their own, give
# them that label, with the name that holdfast -C takes. "critical" should wake somebody; "warning" can wait until the morning.
# docs/monitoring.md says what to do for each.
groups:
  - name: holdfast
    rules:
      # Seconds until a node's disk is full, if it keeps filling as it did in the last hour. +Inf: it is not filling.
      - record: instance:holdfast_disk_full:seconds
        expr: holdfast_disk_free_bytes / clamp_min(-deriv(holdfast_disk_free_bytes[1h]), 0)
      # The nodes' own list of problems. Each alert has the labels kind, severity and subject of its problem.
      - alert: HoldfastProblem
        expr: max by (cluster, kind, severity, subject) (holdfast_problem{severity!="warning"}) > 0
        for: 1m
        annotations: &problem
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Holdfast reports the problem {{ $labels.kind }} of {{ $labels.subject }}."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}status"
      # A warning has to outlast the reboot of a replica.
      - alert: HoldfastProblem
        expr: max by (cluster, kind, severity, subject) (holdfast_problem{severity="warning", kind!="failover"}) > 0
        for: 2m
        annotations: *problem
      # Commits may be unprotected for a minute although each single problem is short, as with a source that keeps restarting.
      - alert: HoldfastNotProtected
        expr: max by (cluster) (holdfast_protected) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Commits are not protected. If the source is lost now, so are its newest transactions."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}status"
      # Only the leader reports the verdict and the cluster's problems, so all other alerts are blind without it.
      - alert: HoldfastUnknown
        expr: >-
          (max by (cluster) (holdfast_node_up) unless on (cluster) holdfast_protected)
          or max by (cluster) (up{job="holdfast"}) == 0
          or absent(holdfast_protected)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Prometheus reaches no leader, so it is unknown whether commits are protected."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}status. If that reports no fault, run holdfast generate prometheus again."
      - alert: HoldfastTargetDown
        expr: up{job="holdfast"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Prometheus cannot read the metrics of {{ $labels.instance }}."
          action: If that node was replaced or removed, run holdfast generate prometheus again.
      # All nodes have the same count. increase() would mistake a node that restarts or catches up for a failover.
      - alert: HoldfastFailover
        expr: >-
          max by (cluster) (holdfast_failovers_total)
          > max by (cluster) (max_over_time(holdfast_failovers_total[1h] offset 15m))
          or max by (cluster) (holdfast_problem{kind="failover"})
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The source has failed, and was replaced automatically."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}history"
      - alert: HoldfastCommitsWait
        expr: >-
          max by (cluster) (holdfast_source_waiting_seconds) >= 5
          or (max by (cluster) (holdfast_leader) == 0 and on (cluster) holdfast_writes_down_seconds > 0)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Commits on the source are waiting for the nodes."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}status"
      # A node that is cut off from the others reports that too, so only the leader counts.
      - alert: HoldfastWritesDown
        expr: max by (cluster) (holdfast_writes_down_seconds and holdfast_leader == 1) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}Clients cannot write to the source."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}status"
      - alert: HoldfastDiskFullSoon
        expr: instance:holdfast_disk_full:seconds < 4 * 3600 or holdfast_disk_free_bytes < 0.05 * holdfast_disk_size_bytes
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The disk of {{ $labels.instance }} will be full within four hours, or has less than 5 % left."
          action: "Set a limit with holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}setting set max_binlog_total_size=SIZE, or enlarge the disk."
      # The lag of what is applied, without a delay that is wanted. It is known only for servers that the cluster has recorded.
      - alert: HoldfastReplicaLag
        expr: max by (cluster, address, replica) (holdfast_replica_lag_seconds - holdfast_replica_delay_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The replica {{ or $labels.address $labels.replica }} lags by {{ $value }} s."
          action: "It applies too slowly, or not at all. Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}server list"
      # Of any other client a node knows only what it has sent. Watch the SQL thread on such a replica itself.
      - alert: HoldfastReplicaReadsSlowly
        expr: holdfast_replica_unsent_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The replica with server_id {{ $labels.replica }} has not read the binlog of the last {{ $value }} s."
          action: Look at its I/O thread, its disk and its network.
      # An archive that gets nothing is a critical problem by itself. One that is merely too slow is only a warning there.
      - alert: HoldfastArchiveLag
        expr: max by (cluster) (holdfast_archive_lag_seconds) > 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}The archive lacks the binlog of the last {{ $value }} s."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}archive show"
      # Overdue, failed and damaged backups are warnings of HoldfastProblem.
      - alert: HoldfastBackupOverdue
        expr: max by (cluster) (max_over_time(holdfast_problem{kind="backup_overdue"}[10m])) > 0
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}A base backup has been overdue for a day."
          action: "Run: holdfast {{ with $labels.cluster }}-C {{ . }} {{ end }}backup list"
      # The last rehearsed backup never expires, and neither does the binlog after it.
      - alert: HoldfastRehearsalOld
        expr: time() - max by (cluster) (holdfast_backup_rehearsed_timestamp_seconds) > 35 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.cluster }}{{ . }}: {{ end }}No restore has been rehearsed for 35 days."
          action: "Run on a spare host: holdfast backup verify --restore"
