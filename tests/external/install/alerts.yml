# Tests when the alerts in deploy/prometheus/alerts.yml fire. Run with `promtool test rules`.
rule_files: [../../../deploy/prometheus/alerts.yml]
evaluation_interval: 10s
tests:
  - name: a leader without a majority, which says after some seconds that it leads no more
    interval: 10s
    input_series:
      - { series: 'stint_raft_is_leader{job="stint",instance="a"}', values: "1x6 0x20" }
      - { series: 'stint_raft_is_leader{job="stint",instance="b"}', values: "0x6 stale" }
      - { series: 'stint_raft_is_leader{job="stint",instance="c"}', values: "0x6 stale" }
    alert_rule_test:
      - { eval_time: 1m, alertname: StintNoLeader }
      - { eval_time: 90s, alertname: StintNoLeader }
      - eval_time: 2m
        alertname: StintNoLeader
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: &no_leader {
          summary: "The cluster has no leader: requests fail and no jobs start",
          action: "A majority of replicas must be up and connected. Run `stint cluster status` against each one, and check their logs for unreachable peers." } }]
  - name: one replica vanishes from service discovery, and another only restarts
    interval: 1m
    input_series:
      - { series: 'stint_raft_is_leader{job="stint",instance="a"}', values: "1x20" }
      - { series: 'stint_raft_member_reachable{job="stint",instance="a",member="b"}', values: "0x2 1x17" }
      - { series: 'stint_raft_member_reachable{job="stint",instance="a",member="c"}', values: "1x4 0x15" }
    alert_rule_test:
      - { eval_time: 6m, alertname: StintReplicaMissing }
      - eval_time: 11m
        alertname: StintReplicaMissing
        exp_alerts: [{ exp_labels: { severity: warning, member: c }, exp_annotations: {
          summary: "The leader cannot reach replica c",
          action: "Start it, or replace or remove it. `stint cluster status` shows its address." } }]
  - name: a standby takes over while the voters work, and its held work is released
    interval: 10s
    input_series:
      - { series: 'stint_raft_is_leader{job="stint",instance="a"}', values: "1x30" }
      - { series: 'stint_raft_is_leader{job="stint",instance="far"}', values: "0x5 1x24" }
      - { series: 'stint_restore_pending{job="stint",instance="far"}', values: "0x5 1x10 0x13" }
    alert_rule_test:
      - { eval_time: 90s, alertname: StintTwoLeaders }
      - eval_time: 2m
        alertname: StintTwoLeaders
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: {
          summary: "Two clusters have a leader: jobs may run twice",
          action: "Choose one to give up, and save it with `stint backup`. Then stop all its replicas, empty them, and start them: they join the other." } }]
      - eval_time: 2m
        alertname: StintRestored
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: {
          summary: "The cluster was restored or repaired, and holds work that may have run",
          action: "Check `stint job list --held`, cancel the jobs that have run, and then run `stint maintenance end restore`." } }]
      - { eval_time: 4m, alertname: StintRestored }
  - name: no replica can be scraped
    interval: 10s
    input_series:
      - { series: 'stint_raft_is_leader{job="stint",instance="a"}', values: "1x6 stale" }
    alert_rule_test:
      - { eval_time: 1m, alertname: StintNoLeader }
      - eval_time: 3m
        alertname: StintNoLeader
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: *no_leader }]
  - name: one leader dies, and another one follows within seconds
    interval: 10s
    input_series:
      - { series: 'stint_raft_is_leader{job="stint",instance="a"}', values: "1x6 stale" }
      - { series: 'stint_raft_is_leader{job="stint",instance="b"}', values: "0x7 1x20" }
    alert_rule_test:
      - { eval_time: 80s, alertname: StintNoLeader }
      - { eval_time: 3m, alertname: StintNoLeader }
  - name: a job of each night fails once, among others that are fine
    interval: 1m
    input_series:
      - { series: 'stint_jobs_failed_total{job="stint",instance="a",action="backup"}', values: "0x120 1x120" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="backup",status="done"}', values: "1x240" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="backup",status="error"}', values: "0x120 1x120" }
      - { series: 'stint_jobs_failed_total{job="stint",instance="a",action="scan"}', values: "0+1x240" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="scan",status="done"}', values: "0+9x240" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="scan",status="error"}', values: "0+1x240" }
    alert_rule_test:
      - { eval_time: 2h, alertname: StintJobsFailing }
      - eval_time: 2h5m
        alertname: StintJobsFailing
        exp_alerts: &backup_failed [{ exp_labels: { severity: warning, action: backup }, exp_annotations: {
          summary: "100% of the jobs of backup failed in the last hour and will not be retried",
          action: "`stint job list --action backup` lists them, and `stint job logs` shows a job's output. stint_runs_total counts runs by outcome." } }]
      - { eval_time: 3h30m, alertname: StintJobsFailing }
  - name: a job fails before its replica is scraped for the first time
    interval: 1m
    input_series:
      - { series: 'stint_jobs_failed_total{job="stint",instance="a",action="backup"}', values: "_x60 1x120" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="backup",status="done"}', values: "_x60 0x120" }
      - { series: 'stint_jobs_ended_total{job="stint",instance="a",action="backup",status="error"}', values: "_x60 1x120" }
    alert_rule_test:
      - { eval_time: 1h10m, alertname: StintJobsFailing, exp_alerts: *backup_failed }
      - { eval_time: 2h30m, alertname: StintJobsFailing }
  - name: ticks are missed while nobody leads, and counted before the first scrape after that
    interval: 1m
    input_series:
      - { series: 'stint_cron_ticks_skipped_total{job="stint",instance="a",action="backup",reason="missed"}', values: "_x30 40x60" }
    alert_rule_test:
      - { eval_time: 29m, alertname: StintTicksSkipped }
      - eval_time: 32m
        alertname: StintTicksSkipped
        exp_alerts: [{ exp_labels: { severity: warning, action: backup, reason: missed }, exp_annotations: {
          summary: "Ticks of backup were skipped: missed, 40 times",
          action: "`stint cron history backup` shows the ticks and reasons. `missed` and `too_many` mean that there was no leader at the time." } }]
      - { eval_time: 60m, alertname: StintTicksSkipped }
  - name: ticks are skipped because a client wants it, and one because the queue is full
    interval: 1m
    input_series:
      - { series: 'stint_cron_ticks_skipped_total{job="stint",instance="a",action="scan",reason="overlap"}', values: "0+1x60" }
      - { series: 'stint_cron_ticks_skipped_total{job="stint",instance="a",action="scan",reason="calendar"}', values: "0+1x60" }
      - { series: 'stint_cron_ticks_skipped_total{job="stint",instance="a",action="scan",reason="queue_full"}', values: "0x30 1x30" }
    alert_rule_test:
      - { eval_time: 25m, alertname: StintTicksSkipped }
      - eval_time: 40m
        alertname: StintTicksSkipped
        exp_alerts: [{ exp_labels: { severity: warning, action: scan, reason: queue_full }, exp_annotations: {
          summary: "Ticks of scan were skipped: queue_full, 1 times",
          action: "`stint cron history scan` shows the ticks and reasons. `missed` and `too_many` mean that there was no leader at the time." } }]
  - name: maintenance holds a queue and its ticks for an hour, and the queue stays stuck afterward
    interval: 1m
    input_series:
      - { series: 'stint_jobs_due_age_seconds{job="stint",instance="a",action="index"}', values: "0+60x90" }
      - { series: 'stint_queue_in_maintenance{job="stint",instance="a",action="index"}', values: "1x60 stale" }
      - { series: 'stint_cron_ticks_skipped_total{job="stint",instance="a",action="index",reason="maintenance"}', values: "0x60 59x30" }
    alert_rule_test:
      - { eval_time: 40m, alertname: StintQueueStuck }
      - { eval_time: 65m, alertname: StintTicksSkipped }
      - { eval_time: 74m, alertname: StintQueueStuck }
      - eval_time: 90m
        alertname: StintQueueStuck
        exp_alerts: [{ exp_labels: { severity: warning, action: index }, exp_annotations: {
          summary: "A job of index has been due for 1h 30m 0s",
          action: "Find a waiting job with `stint job list --action index`. `stint job get` shows why it is waiting." } }]
  - name: a nightly schedule fails once, which is one alert until its retry succeeds, though a replica dies
    interval: 1m
    input_series:
      - { series: 'stint_consecutive_failures{job="stint",instance="a",kind="schedule",action="backup",schedule="nightly"}', values: "0x9 1x20 stale" }
      - { series: 'stint_consecutive_failures{job="stint",instance="b",kind="schedule",action="backup",schedule="nightly"}', values: "0x9 1x360 0x20" }
      - { series: 'stint_consecutive_failures{job="stint",instance="b",kind="schedule",action="backup",schedule="hourly"}', values: "0x400" }
      - { series: 'stint_consecutive_failures{job="stint",instance="b",kind="action",action="by-hand"}', values: "1x400" }
    alert_rule_test:
      - { eval_time: 9m, alertname: StintRunFailed }
      - eval_time: 10m
        alertname: StintRunFailed
        exp_alerts: &nightly [{ exp_labels: { severity: warning, kind: schedule, action: backup, schedule: nightly }, exp_annotations: {
          summary: "backup (nightly) has failed; consecutive failures: 1",
          action: "`stint status` shows the commands to view its output and retry it." } }]
      - { eval_time: 6h, alertname: StintRunFailed, exp_alerts: *nightly }
      - { eval_time: 6h15m, alertname: StintRunFailed }
  - name: a check is missed, and jobs are late and slow for a while
    interval: 1m
    input_series:
      - { series: 'stint_success_missing{job="stint",instance="a",kind="check",check="old"}', values: "0x4 1x4 0x5" }
      - { series: 'stint_jobs_late{job="stint",instance="a",kind="action",action="sync"}', values: "_x5 3x4 stale" }
      - { series: 'stint_jobs_slow{job="stint",instance="a",kind="action",action="sync"}', values: "_x5 1x4 stale" }
    alert_rule_test:
      - eval_time: 5m
        alertname: StintSuccessMissing
        exp_alerts: [{ exp_labels: { severity: warning, kind: check, check: old }, exp_annotations: {
          summary: "old has not succeeded within its expect_every",
          action: "`stint status` shows whether it is failing, paused or deleted." } }]
      - eval_time: 5m
        alertname: StintJobsLate
        exp_alerts: [{ exp_labels: { severity: warning, kind: action, action: sync }, exp_annotations: {
          summary: "sync has jobs that should have started: 3",
          action: "`stint status` shows what they are waiting for." } }]
      - eval_time: 5m
        alertname: StintJobsSlow
        exp_alerts: [{ exp_labels: { severity: warning, kind: action, action: sync }, exp_annotations: {
          summary: "sync has jobs running longer than expected: 1",
          action: "`stint status` shows the commands to follow or cancel them." } }]
      - { eval_time: 11m, alertname: StintSuccessMissing }
      - { eval_time: 11m, alertname: StintJobsLate }
      - { eval_time: 11m, alertname: StintJobsSlow }
  - name: the only machine for an action dies, another warns, and both are mended
    interval: 1m
    input_series:
      - { series: 'stint_workers{job="stint",instance="a",status="dead"}', values: "0 1x9 0x5" }
      - { series: 'stint_workers_warning{job="stint",instance="a"}', values: "0 1x9 0x5" }
      - { series: 'stint_action_unoffered{job="stint",instance="a",action="backup"}', values: "_ 1x9 stale" }
      - { series: 'stint_jobs_stuck{job="stint",instance="b",action="backup"}', values: "_x4 2x6 stale" }
    alert_rule_test:
      - { eval_time: 3m, alertname: StintActionUnoffered }
      - eval_time: 7m
        alertname: StintActionUnoffered
        exp_alerts: [{ exp_labels: { severity: warning, action: backup }, exp_annotations: {
          summary: "No live worker can run jobs of backup",
          action: "`stint status` shows what is missing: the action, a label or capacity." } }]
      - eval_time: 7m
        alertname: StintWorkerLost
        exp_alerts: [{ exp_labels: { severity: warning }, exp_annotations: {
          summary: "1 workers lost their leases and have not reconnected",
          action: "Their jobs move to other workers that offer the actions. `stint status` lists the lost workers. Restart them, or remove them permanently with `stint worker revoke`." } }]
      - eval_time: 7m
        alertname: StintWorkerWarns
        exp_alerts: [{ exp_labels: { severity: warning }, exp_annotations: {
          summary: "Workers with warnings: 1", action: "Run `stint worker list` to see them." } }]
      - { eval_time: 12m, alertname: StintActionUnoffered }
      - { eval_time: 12m, alertname: StintWorkerLost }
