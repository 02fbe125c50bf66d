# The cases of alerts.yml. Run `promtool test rules alerts.test.yml` in this folder.
# Each look lists all alerts that fire.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: work waits although the lane has workers
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="lane_behind", level="warning", lane="l"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: &firing 'group by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdWorkIsLate"}', value: 1}]}

  - name: work waits without a worker
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="no_worker", level="warning", lane="l"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdWorkWithoutWorker"}', value: 1}]}

  - name: a paused lane has old work and no worker
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="lane_paused", level="notice", lane="l"}', values: '3+0x20'}
      - {series: 'leasehold_oldest_runnable_seconds{job="j", instance="a", lane="l"}', values: '0+60x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a kind is retried, and then fails permanently
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="kind_failing", level="warning", lane="l", kind="k"}', values: '3 3 3 stale'}
      - {series: 'leasehold_findings{job="j", instance="a", code="kind_failing", level="failure", lane="l", kind="k"}', values: '_x3 9+0x7 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdAttemptsFail"}', value: 1}]}
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: a 0.4.0 node reports a failing kind without its lane and kind
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="kind_failing", level="failure"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdAttemptsFail"}', value: 1}]}

  - name: a schedule fails and recovers, and then keeps failing
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="schedule_failed", level="failure", lane="l", kind="k"}', values: '1 1 stale _x7 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="LeaseholdScheduleFailed"}', value: 1}]}

  - name: handlers hang
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="run_overdue", level="warning", lane="l", kind="k"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="LeaseholdRunOverdue"}', value: 1}]}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdRunOverdue"}', value: 1}]}

  - name: two failovers lose commits
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="commits_lost", level="failure"}', values: '1+0x9 2+0x4 1+0x5'}
      - {series: 'leasehold_commit_losses{job="j", instance="a", noticed_at="first"}', values: '1+0x14 stale'}
      - {series: 'leasehold_commit_losses{job="j", instance="a", noticed_at="second"}', values: '_x10 1+0x10'}
      - {series: 'leasehold_commit_losses{job="j", instance="b", noticed_at="second"}', values: '_x11 1+0x9'}
    promql_expr_test:
      - expr: count by (noticed_at) (ALERTS)
        eval_time: 12m
        exp_samples: [{labels: '{noticed_at="first"}', value: 1}, {labels: '{noticed_at="second"}', value: 1}]
      - {expr: count by (noticed_at) (ALERTS), eval_time: 17m, exp_samples: [{labels: '{noticed_at="second"}', value: 1}]}
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="LeaseholdCommitsLost"}', value: 1}]}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdCommitsLost"}', value: 1}]}

  - name: a replica lags
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="replica_lagging", level="warning"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdNeedsAttention"}', value: 1}]}

  - name: work is stranded
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="work_stranded", level="failure"}', values: '3+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdNeedsAttention"}', value: 1}]}

  - name: reads are too slow for the findings, although commits are quick
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="store_slow", level="warning"}', values: '3+0x20'}
      - {series: 'leasehold_store_seconds{job="j", instance="a", call="commit"}', values: '0.01+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="LeaseholdNeedsAttention"}', value: 1}]}

  - name: an execution is stuck
    interval: 1m
    input_series:
      - {series: 'leasehold_stuck_executions{job="j", instance="a", reason="no_timer"}', values: '0 0 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdExecutionsStuck"}', value: 1}]}

  - name: timers are late
    interval: 1m
    input_series:
      - {series: 'leasehold_timer_lag_seconds_bucket{job="j", instance="a", le="5"}', values: '0+0x20'}
      - {series: 'leasehold_timer_lag_seconds_bucket{job="j", instance="a", le="30"}', values: '0+10x20'}
      - {series: 'leasehold_timer_lag_seconds_bucket{job="j", instance="a", le="+Inf"}', values: '0+10x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 13m, exp_samples: [{labels: '{alertname="LeaseholdTimersLate"}', value: 1}]}

  - name: commits fail
    interval: 1m
    input_series:
      - {series: 'leasehold_commits_total{job="j", instance="a", result="ok"}', values: '0+9x20'}
      - {series: 'leasehold_commits_total{job="j", instance="a", result="full"}', values: '0+0x5 1+1x14'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="LeaseholdCommitsFail"}', value: 1}]}

  - name: a standby is quiet
    interval: 1m
    input_series:
      - {series: 'leasehold_partitions{job="j", instance="a", state="unserved"}', values: '0+0x40'}
      - {series: 'leasehold_commits_total{job="j", instance="a", result="fenced"}', values: '0+0x40'}
      - {series: 'leasehold_node_lease_left_seconds{job="j", instance="a"}', values: '12+0x40'}
      - {series: 'leasehold_start_time_seconds{job="j", instance="a"}', values: '0+0x40'}
      - {series: 'leasehold_partitions{job="j", instance="standby", state="unserved"}', values: '321+0x40'}
      - {series: 'leasehold_commits_total{job="j", instance="standby", result="fenced"}', values: '0+0x40'}
      - {series: 'leasehold_node_lease_left_seconds{job="j", instance="standby"}', values: '12+0x40'}
      - {series: 'leasehold_start_time_seconds{job="j", instance="standby"}', values: '0+0x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 40m, exp_samples: []}

  - name: the first server is gone and its standby takes nothing
    interval: 1m
    input_series:
      - {series: 'leasehold_partitions{job="j", instance="a", state="unserved"}', values: '0+0x5 stale'}
      - {series: 'leasehold_partitions{job="j", instance="standby", state="unserved"}', values: '321+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdPartitionsFree"}', value: 1}]}

  - name: a single server serves only some partitions
    interval: 1m
    input_series:
      - {series: 'leasehold_partitions{job="j", instance="a", state="unserved"}', values: '0+0x5 3+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdPartitionsFree"}', value: 1}]}

  - name: a node keeps restarting
    interval: 1m
    input_series:
      - {series: 'leasehold_start_time_seconds{job="j", instance="a"}', values: '0+60x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="LeaseholdTakeoversRepeat"}', value: 1}]}

  - name: heartbeats fail
    interval: 1m
    input_series:
      - {series: 'leasehold_node_lease_left_seconds{job="j", instance="a"}', values: '15 14 15 4'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="LeaseholdNodeLeaseShort"}', value: 1}]}

  - name: a link is down
    interval: 1m
    input_series:
      - {series: 'leasehold_link_up{job="j", instance="a", peer="b:7421"}', values: '1 1 0+0x5'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 4m, exp_samples: [{labels: '{alertname="LeaseholdLinkDown"}', value: 1}]}

  - name: an approval is overdue
    interval: 1m
    input_series:
      - {series: 'leasehold_suspension_timeouts_total{job="j", instance="a", reason="waiting_for_approval"}', values: '0+0x5 1+0x25'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="LeaseholdApprovalsOverdue"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: an undo fails
    interval: 1m
    input_series:
      - {series: 'leasehold_undos_failed_total{job="j", instance="a", outcome="failed"}', values: '0+0x5 1+0x25'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="LeaseholdUndoFailed"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: an undo fails before the first scrape of a new node
    interval: 1m
    input_series:
      - {series: 'leasehold_start_time_seconds{job="j", instance="a"}', values: '_x20 1190+0x20'}
      - {series: 'leasehold_undos_failed_total{job="j", instance="a", outcome="failed"}', values: '_x20 1+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 22m, exp_samples: [{labels: '{alertname="LeaseholdUndoFailed"}', value: 1}]}

  - name: the first scrape of an old node shows an old failed undo
    interval: 1m
    input_series:
      - {series: 'leasehold_start_time_seconds{job="j", instance="a"}', values: '_x20 -86400+0x20'}
      - {series: 'leasehold_undos_failed_total{job="j", instance="a", outcome="failed"}', values: '_x20 1+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 22m, exp_samples: []}

  - name: a schedule keeps skipping
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="schedule_skips", level="warning"}', values: '_x6 1+0x10 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="LeaseholdScheduleSkips"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: a budget is spent, while an approval raises nothing
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="approval_missing", level="notice"}', values: '3+0x20'}
      - {series: 'leasehold_findings{job="j", instance="a", code="budget_spent", level="warning"}', values: '_x10 200+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="LeaseholdNeedsAttention"}', value: 1}]}

  - name: a mailbox is paused
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="mailbox_paused", level="failure"}', values: '1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdMailboxStuck"}', value: 1}]}

  - name: a post is not delivered
    interval: 1m
    input_series:
      - {series: 'leasehold_oldest_post_seconds{job="j", instance="a"}', values: '0+60x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="LeaseholdPostsLate"}', value: 1}]}

  - name: the store is slow, first briefly
    interval: 1m
    input_series:
      - {series: 'leasehold_store_seconds{job="j", instance="a", call="commit"}', values: '2.2+0x2 0.01+0x5 2.2+0x10'}
      - {series: 'leasehold_findings{job="j", instance="a", code="store_slow", level="warning"}', values: '_x9 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: []}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="LeaseholdStoreSlow"}', value: 1}]}

  - name: work waits beside free slots
    interval: 1m
    input_series:
      - {series: 'leasehold_findings{job="j", instance="a", code="work_stalled", level="failure"}', values: '40+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="LeaseholdWorkStalled"}', value: 1}]}

  - name: a server cannot be scraped, first during a restart
    interval: 1m
    input_series:
      - {series: 'up{job="j", instance="a"}', values: '1 0 1 1 0+0x60'}
      - {series: 'up{job="another program", instance="b"}', values: '0+0x64'}
      - {series: 'leasehold_build_info{job="j", instance="a"}', values: '1 stale 1 1 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="LeaseholdNodeDown"}', value: 1}]}
      - {expr: *firing, eval_time: 60m, exp_samples: [{labels: '{alertname="LeaseholdNodeDown"}', value: 1}]}
