# Alerting rules for a stint cluster, for `rule_files` in Prometheus. They assume that the replicas are
# scraped as job="stint". docs/operations/monitoring.md has the scrape configuration and links to the metrics.
groups:
  - name: stint
    rules:
      - alert: StintReplicaDown
        expr: up{job="stint"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          action: "Check the process and its log. A cluster of three tolerates only one failed replica."

      - alert: StintReplicaMissing
        # With service discovery, a replica that is gone is no target, so only the leader can report it.
        expr: >
          min by (member) (stint_raft_member_reachable{job="stint"}
            and ignoring (member) stint_raft_is_leader{job="stint"} == 1) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader cannot reach replica {{ $labels.member }}"
          action: "Start it, or replace or remove it. `stint cluster status` shows its address."

      - alert: StintNoLeader
        # A leader without a quorum reports 0 within seconds. The alert also fires if no replica can be scraped.
        expr: (sum(stint_raft_is_leader{job="stint"}) or vector(0)) < 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader: requests fail and no jobs start"
          action: "A majority of replicas must be up and connected. Run `stint cluster status` against each one, and check their logs for unreachable peers."

      - alert: StintTwoLeaders
        # The sum also finds two clusters that cannot reach each other. A deposed leader reports 0 within seconds.
        expr: sum(stint_raft_is_leader{job="stint"}) > 1 or max(stint_second_cluster{job="stint"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Two clusters have a leader: jobs may run twice"
          action: "Choose one to give up, and save it with `stint backup`. Then stop all its replicas, empty them, and start them: they join the other."

      - alert: StintRestored
        expr: max(stint_restore_pending{job="stint"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "The cluster was restored or repaired, and holds work that may have run"
          action: "Check `stint job list --held`, cancel the jobs that have run, and then run `stint maintenance end restore`."

      - alert: StintLeaderUnsteady
        expr: max(increase(stint_raft_leader_changes_total{job="stint"}[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader has changed {{ $value | humanize }} times in 15 minutes"
          action: "Check for slow disks (stint_log_commit_seconds), CPU starvation, or network latency that is too high for `election_min`."

      - alert: StintMemberBehind
        expr: max by (member) (stint_raft_member_lag_entries{job="stint"}) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.member }} is {{ $value | humanize }} entries behind"
          action: "It will catch up if its disk and network are fast enough. Until then, the cluster has less redundancy."

      - alert: StintSlowDisk
        expr: >
          histogram_quantile(0.99, sum by (instance, le) (rate(stint_log_commit_seconds_bucket{job="stint"}[10m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: log commits take {{ $value | humanizeDuration }} (p99)"
          action: "Every submission waits for a majority of disks. Check what else is using this disk."

      - alert: StintDiskFilling
        expr: stint_disk_free_bytes{job="stint"} / stint_disk_size_bytes{job="stint"} < 0.10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the disk is free"
          action: "A full disk rejects new jobs with 507. Free some space, or limit the history with `stint settings set`."

      - alert: StintReplicaWarns
        expr: stint_warnings{job="stint"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has warnings"
          action: "Run `stint cluster status` to see them."

      - alert: StintWorkerLost
        expr: max(stint_workers{job="stint",status="dead"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} workers lost their leases and have not reconnected"
          action: "Their jobs move to other workers that offer the actions. `stint status` lists the lost workers. Restart them, or remove them permanently with `stint worker revoke`."

      - alert: StintWorkerWarns
        expr: max(stint_workers_warning{job="stint"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Workers with warnings: {{ $value }}"
          action: "Run `stint worker list` to see them."

      - alert: StintActionUnoffered
        expr: max by (action) (stint_jobs_stuck{job="stint"} or stint_action_unoffered{job="stint"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No live worker can run jobs of {{ $labels.action }}"
          action: "`stint status` shows what is missing: the action, a label or capacity."

      - alert: StintQueueStuck
        # After maintenance, the held jobs get as long to start as new ones.
        expr: >
          max by (action) (stint_jobs_due_age_seconds{job="stint"}) > 900
          unless on (action) max_over_time(stint_queue_in_maintenance{job="stint"}[15m])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of {{ $labels.action }} has been due for {{ $value | humanizeDuration }}"
          action: "Find a waiting job with `stint job list --action {{ $labels.action }}`. `stint job get` shows why it is waiting."

      # The next four alerts use replicated state, so one failure fires them and they survive restarts.
      - alert: StintRunFailed
        expr: max by (kind, action, schedule, check) (stint_consecutive_failures{job="stint",kind!="action"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has failed; consecutive failures: {{ $value }}"
          action: "`stint status` shows the commands to view its output and retry it."

      - alert: StintSuccessMissing
        expr: max by (kind, action, schedule, check) (stint_success_missing{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has not succeeded within its expect_every"
          action: "`stint status` shows whether it is failing, paused or deleted."

      - alert: StintJobsLate
        expr: max by (kind, action, schedule, check) (stint_jobs_late{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has jobs that should have started: {{ $value }}"
          action: "`stint status` shows what they are waiting for."

      - alert: StintJobsSlow
        expr: max by (kind, action, schedule, check) (stint_jobs_slow{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has jobs running longer than expected: {{ $value }}"
          action: "`stint status` shows the commands to follow or cancel them."

      # A single failure matters for a nightly job. So there is no `for`, and a counter that first appeared
      # within the hour counts in full.
      - alert: StintJobsFailing
        expr: >
          sum by (action) (
            (stint_jobs_failed_total{job="stint"} unless stint_jobs_failed_total{job="stint"} offset 1h)
            or increase(stint_jobs_failed_total{job="stint"}[1h]))
          / sum by (action) (
            (stint_jobs_ended_total{job="stint",status=~"done|error"} unless stint_jobs_ended_total{job="stint"} offset 1h)
            or increase(stint_jobs_ended_total{job="stint",status=~"done|error"}[1h])) > 0.5
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the jobs of {{ $labels.action }} failed in the last hour and will not be retried"
          action: "`stint job list --action {{ $labels.action }}` lists them, and `stint job logs` shows a job's output. stint_runs_total counts runs by outcome."

      - alert: StintProposalsFailing
        expr: sum(rate(stint_proposals_failed_total{job="stint"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} writes per second fail or have an unknown outcome"
          action: "The cluster has no stable leader. See StintNoLeader and StintSlowDisk."

      - alert: StintCronsLate
        expr: >
          histogram_quantile(0.99, sum by (le) (rate(stint_cron_lateness_seconds_bucket{job="stint"}[10m]))) > 2.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Ticks fire {{ $value | humanizeDuration }} late (p99)"
          action: "Ticks need a leader: see StintNoLeader and StintLeaderUnsteady. If the leader is stable, see StintSlowDisk."

      # After an outage, a replica counts the missed ticks before its first scrape, so new counters count in full.
      - alert: StintTicksSkipped
        expr: >
          sum by (action, reason) (
            (stint_cron_ticks_skipped_total{job="stint",reason!~"paused|maintenance|overlap|replaced|deleted|calendar|worker_gone|worker_draining|merged|covered"}
              unless stint_cron_ticks_skipped_total{job="stint"} offset 15m)
            or increase(stint_cron_ticks_skipped_total{job="stint",reason!~"paused|maintenance|overlap|replaced|deleted|calendar|worker_gone|worker_draining|merged|covered"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Ticks of {{ $labels.action }} were skipped: {{ $labels.reason }}, {{ $value | humanize }} times"
          action: "`stint cron history {{ $labels.action }}` shows the ticks and reasons. `missed` and `too_many` mean that there was no leader at the time."
