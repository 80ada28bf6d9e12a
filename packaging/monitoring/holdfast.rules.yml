# Alerts for Prometheus: list this file under rule_files. It expects the job name "holdfast", with all nodes of a cluster
# as its targets; for several clusters, give the targets of each a label "cluster". "critical" should wake somebody; "warning" can wait until the morning.
# docs/operations.md says what to do for each.
groups:
  - name: holdfast
    rules:
      # Seconds until a node's disk is full, if it goes on filling as it did in the last hour. +Inf: it is not filling.
      - record: instance:holdfast_disk_full:seconds
        expr: holdfast_disk_free_bytes / clamp_min(-deriv(holdfast_disk_free_bytes[1h]), 0)
      - alert: HoldfastNotProtected
        expr: max by (cluster) (holdfast_protected) == 0 or max by (cluster) (up{job="holdfast"}) == 0 or absent(holdfast_protected)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Commits are not protected. If the master is lost now, so are its newest transactions.
          action: "Run: holdfast status"
      - alert: HoldfastCommitsWait
        expr: max by (cluster) (holdfast_source_waiting_seconds) >= 5 or max by (cluster) (holdfast_leader) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: Commits on the master are waiting for the nodes.
          action: "Run: holdfast status"
      - alert: HoldfastNodeMissing
        expr: max by (cluster, member) (holdfast_member_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.member }} does not answer. One more, and commits may have to wait.
          action: Start holdfastd there. If its disk is lost, run holdfast member replace {{ $labels.member }}
      - alert: HoldfastDiskFullSoon
        expr: instance:holdfast_disk_full:seconds < 4 * 3600 or holdfast_disk_free_bytes < 0.05 * holdfast_disk_size_bytes
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within four hours, or has less than 5 % left.
          action: Set a limit with holdfast setting set max_binlog_total_size=SIZE, or enlarge the disk.
      - alert: HoldfastReplicaBehind
        expr: holdfast_replica_lag_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The replica with server_id {{ $labels.replica }} is {{ $value }} s behind.
          action: Look at its own status. Its SQL thread is the usual reason.
      - alert: HoldfastAlarm
        expr: max by (cluster) (holdfast_alarms) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The cluster has an alarm, for example commits that returned before a majority had them.
          action: "Run: holdfast alarm list. When you have dealt with it: holdfast alarm ack ID"
      - alert: HoldfastDamagedFile
        expr: holdfast_damaged_files > 0
        labels: {severity: critical}
        annotations:
          summary: A binlog file of {{ $labels.instance }} is damaged.
          action: "Run: holdfast status"
      - alert: HoldfastCertificateExpires
        expr: holdfast_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate for {{ $labels.certificate }} of {{ $labels.instance }} expires within two weeks.
          action: "Replace the file. Then, for clients: systemctl reload holdfast; for members: restart the nodes one after the other"
