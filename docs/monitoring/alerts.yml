# Written by `cargo xtask monitoring`.
groups:
  - name: leasehold
    rules:
      - alert: LeaseholdWorkIsLate
        expr: 'sum by (job, lane) (leasehold_findings{code="lane_behind"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Lane {{ $labels.lane }} is behind: {{ $value }} executions are waiting for a free worker'
          description: 'Add workers. `leasehold workers` shows what the current ones are running.'
      - alert: LeaseholdWorkWithoutWorker
        expr: 'sum by (job, lane) (leasehold_findings{code="no_worker"}) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Lane {{ $labels.lane }} has work but no worker'
          description: 'Start a worker for the lane. `leasehold workers` lists the known ones.'
      - alert: LeaseholdAttemptsFail
        expr: 'sum by (job, lane, kind) (leasehold_findings{code="kind_failing"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Attempts or steps of {{ $labels.kind }} in lane {{ $labels.lane }} keep failing'
          description: '`leasehold errors` shows the errors, and the executions that had them.'
      - alert: LeaseholdScheduleFailed
        expr: 'sum by (job, lane, kind) (leasehold_findings{code="schedule_failed"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The last scheduled run of {{ or $labels.kind "a flow" }} failed'
          description: '`leasehold findings` names the schedule and the error. Fix the cause, and replay the run.'
      - alert: LeaseholdRunOverdue
        expr: 'sum by (job, lane, kind) (leasehold_findings{code="run_overdue"}) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} runs of {{ $labels.kind }} in lane {{ $labels.lane }} are taking far longer than usual'
          description: '`leasehold findings` names the oldest. If it hangs, run `leasehold restart ID` and give the task a timeout.'
      - alert: LeaseholdCommitsLost
        expr: 'max by (job, noticed_at) (leasehold_commit_losses) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'The store has lost commits, so finished work may run again'
          description: '`leasehold findings` has the details. docs/backup.md says what to check after a failover or a restore.'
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
          description: 'Check the commit latency and the node''s CPU usage. Spread out timers that are due at the same time.'
      - alert: LeaseholdCommitsFail
        expr: 'sum by (job, instance, result) (increase(leasehold_commits_total{result!="ok"}[2m])) > 0'
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: 'Node {{ $labels.instance }} cannot write: {{ $labels.result }}'
          description: '/healthz shows the cause, and `leasehold doctor` suggests a fix.'
      - alert: LeaseholdStoreSlow
        expr: 'max by (job, instance) (leasehold_store_seconds) >= 0.5'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Store calls from node {{ $labels.instance }} take {{ $value | humanizeDuration }}'
          description: 'Check the disk, locks and load of the store, and the network to it. A restart of the node does not help.'
      - alert: LeaseholdWorkStalled
        expr: 'sum by (job) (leasehold_findings{code="work_stalled"}) > 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} executions are waiting although idle workers are polling'
          description: '`leasehold findings` shows the lane, and whether the store is slow or failing. Adding workers will not help.'
      - alert: LeaseholdTakeoversRepeat
        expr: '(changes(leasehold_partition_takeovers_total[30m]) > 3 unless on (job, instance) leasehold_held_callers) or changes(leasehold_takeovers_total{reason!="given"}[30m]) > 3 or changes(leasehold_start_time_seconds[30m]) > 3'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Node {{ $labels.instance }} keeps restarting or losing its partitions'
          description: 'Check the node''s log for panics, an expired node lease and restarts of the store.'
      - alert: LeaseholdNodeDown
        expr: 'up == 0 and on (job) last_over_time(leasehold_build_info[7d])'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}, so that node''s other alerts are silent'
          description: 'Check that the node runs and reaches its store, and that the scraper''s API key is valid.'
      - alert: LeaseholdPartitionsFree
        expr: 'min by (job) (leasehold_partitions{state="unserved"}) > 0'
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} partitions have no owner'
          description: 'Check /healthz. In a cluster, run `leasehold cluster why`: at least one live node must have a weight above 0 and not be drained.'
      - alert: LeaseholdNodeLeaseShort
        expr: 'leasehold_node_lease_left_seconds < max_over_time(leasehold_node_lease_left_seconds[1h]) / 3'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The lease of node {{ $labels.instance }} is about to expire'
          description: 'Check the heartbeat latency, the store and the node''s CPU usage.'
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
          summary: 'Approvals reached their deadline without a decision'
          description: '`leasehold approvals` lists the open ones.'
      - alert: LeaseholdUndoFailed
        expr: 'sum by (job, outcome) ((leasehold_undos_failed_total unless leasehold_undos_failed_total offset 10m) and on (job, instance) (leasehold_start_time_seconds offset 10m or leasehold_start_time_seconds > time() - 600) or increase(leasehold_undos_failed_total[10m])) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: 'An undo ended as {{ $labels.outcome }}, so its step is not reversed'
          description: '`leasehold search --tag leasehold.role=undo --state failed,expired,cancelled` finds it. Fix the cause, then replay the undo.'
      - alert: LeaseholdScheduleSkips
        expr: 'sum by (job) (leasehold_findings{code="schedule_skips"}) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'A schedule keeps skipping runs, because an earlier run is still open'
          description: '`leasehold findings` names the schedule. Run `leasehold explain` on the open run, or cancel it.'
      - alert: LeaseholdMailboxStuck
        expr: 'sum by (job, code) (leasehold_findings{code=~"mailbox_.*"}) > 0'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} actor mailboxes are not processing their messages: {{ $labels.code }}'
          description: '`leasehold findings` shows the mailboxes, what blocks them and how to fix it.'
      - alert: LeaseholdPostsLate
        expr: 'leasehold_oldest_post_seconds > 60'
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Work from node {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for another partition'
          description: 'Run `leasehold doctor` to check for a full store or partitions without an owner.'
      - alert: LeaseholdNeedsAttention
        expr: 'sum by (job, code) (leasehold_findings{level!="notice", code!~"no_worker|lane_behind|kind_failing|executions_stuck|undo_error|schedule_skips|store_slow|work_stalled|schedule_failed|run_overdue|commits_lost|mailbox_.*"} or (leasehold_findings{code="store_slow"} unless on (job) leasehold_store_seconds >= 0.5)) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A finding needs attention: {{ $labels.code }}'
          description: '`leasehold findings` and the dashboard''s overview show the problem and how to fix it.'
