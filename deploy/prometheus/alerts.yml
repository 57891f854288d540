# Alerts for a stint cluster, for `rule_files` of Prometheus. They take job="stint" for the replicas'
# job; docs/operations.md has the scrape configuration, and what each metric means.
groups:
  - name: stint
    rules:
      - alert: StintReplicaDown
        expr: up{job="stint"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          action: "Look at the process and its log. Three replicas go on without one, not without two."

      - alert: StintNoLeader
        # A leader that hears of too few others says 0 after some seconds; where nobody can be scraped, nobody leads.
        expr: (sum(stint_raft_is_leader{job="stint"}) or vector(0)) < 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No replica leads: nothing is accepted, claimed or answered"
          action: "A majority has to run and to reach each other: `stint cluster status` on each replica, then their logs for `a peer cannot be reached`."

      - alert: StintLeaderUnsteady
        expr: max(increase(stint_raft_leader_changes_total{job="stint"}[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader has changed {{ $value | humanize }} times in 15 minutes"
          action: "Slow disks (stint_log_commit_seconds), starved CPUs, or a network whose delays are longer than `election_min` allows."

      - alert: StintMemberBehind
        expr: max by (member) (stint_raft_member_lag_entries{job="stint"}) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replica {{ $labels.member }} is {{ $value | humanize }} entries behind"
          action: "It catches up by itself if its disk and its network are fast enough. Until then the cluster has no replica to spare."

      - alert: StintSlowDisk
        expr: >
          histogram_quantile(0.99, sum by (instance, le) (rate(stint_log_commit_seconds_bucket{job="stint"}[10m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: commits of the log take {{ $value | humanizeDuration }} (p99)"
          action: "Each accepted job waits for a majority of disks. Look for what else uses this one."

      - alert: StintDiskFilling
        expr: stint_disk_free_bytes{job="stint"} / stint_disk_size_bytes{job="stint"} < 0.10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of the disk are free"
          action: "When it is full, new work is refused with 507. Free some space, or bound the history: `stint settings set`."

      - alert: StintReplicaWarns
        expr: stint_warnings{job="stint"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} says that something is wrong with it"
          action: "`stint cluster status` says it in words."

      - alert: StintWorkerLost
        expr: max(stint_workers{job="stint",status="dead"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} workers have lost their leases and are not back"
          action: "Their jobs run elsewhere, if others offer the actions. `stint status` names them: bring them back, or `stint worker revoke` machines that are gone for good."

      - alert: StintWorkerWarns
        expr: max(stint_workers_warning{job="stint"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Workers with warnings: {{ $value }}"
          action: "`stint worker list` has the warnings."

      - alert: StintActionUnoffered
        expr: max by (action) (stint_jobs_stuck{job="stint"} or stint_action_unoffered{job="stint"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No live worker can run jobs of {{ $labels.action }}"
          action: "`stint status` says what is missing: the action, a label or capacity."

      - alert: StintQueueStuck
        expr: max by (action) (stint_jobs_due_age_seconds{job="stint"}) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of {{ $labels.action }} has been due for {{ $value | humanizeDuration }}"
          action: "`stint job list --action {{ $labels.action }}`, and `stint job get` of one that waits says why it does."

      # These four read the state of the cluster: one failure fires, and stays through restarts until it is mended.
      - alert: StintRunFailed
        expr: max by (kind, action, schedule, check) (stint_consecutive_failures{job="stint",kind!="action"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has failed; failures in a row: {{ $value }}"
          action: "`stint status` has the commands for its output and a retry."

      - alert: StintSuccessMissing
        expr: max by (kind, action, schedule, check) (stint_success_missing{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has not succeeded within its expect_every"
          action: "`stint status` says whether it fails, is paused or was deleted."

      - alert: StintJobsLate
        expr: max by (kind, action, schedule, check) (stint_jobs_late{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has jobs that should have started: {{ $value }}"
          action: "`stint status` says what they wait for."

      - alert: StintJobsSlow
        expr: max by (kind, action, schedule, check) (stint_jobs_slow{job="stint"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.action }}{{ $labels.check }}{{ with $labels.schedule }} ({{ . }}){{ end }} has jobs running longer than expected: {{ $value }}"
          action: "`stint status` has the commands to follow and to cancel them."

      # Of a job that runs once a night one failure counts: so there is no `for`, and what has begun to be
      # counted within the hour counts whole.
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
          summary: "{{ $value | humanizePercentage }} of the jobs of {{ $labels.action }} have failed within an hour, and nothing retries them"
          action: "`stint job list --action {{ $labels.action }}`, and `stint job logs` of one of them; stint_runs_total tells how their runs end."

      - alert: StintProposalsFailing
        expr: sum(rate(stint_proposals_failed_total{job="stint"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} changes a second fail, or end without a known outcome"
          action: "There is no leader, or not for long enough; see StintNoLeader and StintSlowDisk."

      - alert: StintCronsLate
        expr: >
          histogram_quantile(0.99, sum by (le) (rate(stint_cron_lateness_seconds_bucket{job="stint"}[10m]))) > 2.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Ticks of crons become jobs {{ $value | humanizeDuration }} late (p99)"
          action: "Without a leader nothing fires, see StintNoLeader and StintLeaderUnsteady; with one, see StintSlowDisk."

      # After an outage a replica has counted all that was missed before it is scraped for the first time.
      - alert: StintTicksSkipped
        expr: >
          sum by (action, reason) (
            (stint_cron_ticks_skipped_total{job="stint",reason!~"paused|overlap|replaced|deleted|calendar|worker_gone|worker_draining"}
              unless stint_cron_ticks_skipped_total{job="stint"} offset 15m)
            or increase(stint_cron_ticks_skipped_total{job="stint",reason!~"paused|overlap|replaced|deleted|calendar|worker_gone|worker_draining"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Ticks of the cron of {{ $labels.action }} became no job: {{ $labels.reason }}, {{ $value | humanize }} times"
          action: "`stint cron history {{ $labels.action }}` says which and why. `missed` and `too_many` come from a time without a leader."
