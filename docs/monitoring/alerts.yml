# Written by `cargo xtask monitoring`.
groups:
  - name: leasehold
    rules:
      - alert: LeaseholdWorkIsLate
        expr: 'max by (job, lane) (leasehold_oldest_runnable_seconds) > 300'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Work in lane {{ $labels.lane }} has waited {{ $value | humanizeDuration }} for a worker'
          description: '`leasehold describe-lane LANE` shows a pause and the capabilities needed. Otherwise add workers.'
      - alert: LeaseholdWorkWithoutWorker
        expr: 'max by (job, lane) (leasehold_oldest_runnable_seconds) > 60 unless sum by (job, lane) (leasehold_worker_slots) > 0 unless sum by (job, lane) (increase(leasehold_wait_seconds_count[5m])) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Lane {{ $labels.lane }} has work and no worker'
          description: 'Start a worker for the lane. `leasehold workers` lists the known ones.'
      - alert: LeaseholdAttemptsFail
        expr: '(sum by (job, lane, kind) ((leasehold_attempts_total{result!="ok"} unless leasehold_attempts_total{result!="ok"} offset 10m) and on (job, instance) (leasehold_start_time_seconds offset 10m or leasehold_start_time_seconds > time() - 600) or increase(leasehold_attempts_total{result!="ok"}[10m])) >= 5) / sum by (job, lane, kind) ((leasehold_attempts_total unless leasehold_attempts_total offset 10m) and on (job, instance) (leasehold_start_time_seconds offset 10m or leasehold_start_time_seconds > time() - 600) or increase(leasehold_attempts_total[10m])) > 0.2'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of the attempts of {{ $labels.kind }} in lane {{ $labels.lane }} fail'
          description: '`leasehold search --state failed,delayed --since 1h` finds them, and `leasehold inspect ID` shows the reason.'
      - alert: LeaseholdExecutionsStuck
        expr: 'sum by (job, reason) (leasehold_stuck_executions) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} executions are stuck: {{ $labels.reason }}'
          description: 'Run `leasehold doctor --deep`. docs/monitoring.md explains each reason.'
      - alert: LeaseholdTimersLate
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(leasehold_timer_lag_seconds_bucket[5m]))) > 5'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Timers fire {{ $value | humanizeDuration }} late'
          description: 'Check the time of commits and the CPU of the node. Spread timers that are due together.'
      - alert: LeaseholdCommitsFail
        expr: 'sum by (job, instance, result) (increase(leasehold_commits_total{result!="ok"}[2m])) > 0'
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: 'Node {{ $labels.instance }} cannot write: {{ $labels.result }}'
          description: '/healthz names the cause, and `leasehold doctor` the remedy.'
      - alert: LeaseholdStoreSlow
        expr: 'max by (job, instance) (leasehold_store_seconds) >= 0.5'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Calls of node {{ $labels.instance }} to the store take {{ $value | humanizeDuration }}'
          description: 'Check the disk, locks and load of the store, and the network to it. A restart of the node does not help.'
      - alert: LeaseholdWorkStalled
        expr: 'max by (job) (leasehold_findings{code="work_stalled"}) > 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} executions wait beside workers that poll and get nothing'
          description: '`leasehold findings` names the lane, and a slow or failing store. More workers do not help.'
      - alert: LeaseholdTakeoversRepeat
        expr: '(changes(leasehold_partition_takeovers_total[30m]) > 3 unless on (job, instance) leasehold_held_callers) or changes(leasehold_takeovers_total{reason!="given"}[30m]) > 3 or changes(leasehold_start_time_seconds[30m]) > 3'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.instance }} keeps restarting or losing its partitions'
          description: 'Read its log for panics, a lapsed node lease and restarts of the store.'
      - alert: LeaseholdPartitionsFree
        expr: 'min by (job) (leasehold_partitions{state="unserved"}) > 0'
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} partitions have no owner'
          description: '/healthz names the cause. In a cluster `leasehold cluster why` does, and a node with a share must live.'
      - alert: LeaseholdNodeLeaseShort
        expr: 'leasehold_node_lease_left_seconds < max_over_time(leasehold_node_lease_left_seconds[1h]) / 3'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The lease of node {{ $labels.instance }} is running out'
          description: 'Check the time of heartbeats, the store and the CPU of the node.'
      - alert: LeaseholdLinkDown
        expr: 'leasehold_link_up == 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.instance }} cannot reach the live node at {{ $labels.peer }}'
          description: '`leasehold cluster` names the cause. Check cluster.advertise and the firewall.'
      - alert: LeaseholdApprovalsOverdue
        expr: 'sum by (job) (increase(leasehold_suspension_timeouts_total{reason="waiting_for_approval"}[15m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Approvals reached their deadline without an answer'
          description: '`leasehold approvals` lists the open ones.'
      - alert: LeaseholdUndoFailed
        expr: 'sum by (job, outcome) ((leasehold_undos_failed_total unless leasehold_undos_failed_total offset 10m) and on (job, instance) (leasehold_start_time_seconds offset 10m or leasehold_start_time_seconds > time() - 600) or increase(leasehold_undos_failed_total[10m])) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'An undo ended as {{ $labels.outcome }}, so its step is not reversed'
          description: '`leasehold search --tag leasehold.role=undo --state failed,expired,cancelled` finds it. Mend and replay it.'
      - alert: LeaseholdScheduleSkips
        expr: 'sum by (job) ((leasehold_schedule_repeated_skips_total unless leasehold_schedule_repeated_skips_total offset 10m) and on (job, instance) (leasehold_start_time_seconds offset 10m or leasehold_start_time_seconds > time() - 600) or increase(leasehold_schedule_repeated_skips_total[10m])) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'A schedule keeps skipping its times, because an earlier run is still open'
          description: '`leasehold doctor` names the schedule. Explain or cancel its open run.'
      - alert: LeaseholdMailboxStuck
        expr: 'max by (job, code) (leasehold_findings{code=~"mailbox_.*"}) > 0'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} mailboxes hold up their messages: {{ $labels.code }}'
          description: '`leasehold findings` names each with the cause of its front, and the remedy.'
      - alert: LeaseholdPostsLate
        expr: 'leasehold_oldest_post_seconds > 60'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Work from node {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for another partition'
          description: '`leasehold doctor` shows a full store, and partitions without an owner.'
      - alert: LeaseholdNeedsAttention
        expr: 'max by (job, code) (leasehold_findings{level!="notice", code!~"no_worker|lane_behind|kind_failing|executions_stuck|undo_error|schedule_skips|store_slow|work_stalled|mailbox_.*"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Something needs a person: {{ $labels.code }}'
          description: '`leasehold findings` and the overview of the dashboard name it, with the remedy.'
