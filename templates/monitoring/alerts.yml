# Alert rules for Prometheus. They expect one scrape job per cluster, with all members as targets.
# See docs/guides/monitoring.md for the job. Only the leader exports cluster-wide metrics, so sums over members count nothing twice.
groups:
  - name: flotilla
    rules:
      # Identifies the targets that are members. The rule reads its own result, so it remembers a member however long
      # the member is down, and forgets it when the target is removed.
      - record: flotilla:member_up
        expr: up and on (job, instance) (last_over_time(flotilla_raft_term[1d]) or last_over_time(flotilla:member_up[1d]))

      - alert: FlotillaDown
        expr: max by (job) (flotilla:member_up) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of {{ $labels.job }} is responding
          description: If the members are down, exclusive units have stopped. Otherwise check the network and the API token that Prometheus uses.

      # Problems found by Flotilla's own health assessment, with their severity. Some rules below report the same problems as totals.
      - alert: FlotillaProblem
        expr: max by (job, kind, severity, subject) (flotilla_problem{severity!="info"})
        for: 1m
        annotations:
          summary: "{{ $labels.subject }} in {{ $labels.job }}: {{ $labels.kind }}"
          description: Run flotillactl cluster status for details.

      - alert: FlotillaNoLeader
        expr: max by (job) (flotilla_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Cluster {{ $labels.job }} has no leader
          description: Exclusive units stop when their leases expire, and the cluster accepts no changes. To restore quorum, a majority of the members must be running and able to reach each other.

      - alert: FlotillaMemberDown
        expr: flotilla:member_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.instance }} is not responding
          description: "Run flotillactl member list, and check journalctl -u flotillad on the member."

      - alert: FlotillaMachineAway
        expr: sum by (job, status) (flotilla_machines{status=~"connecting|suspect|lost"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Machines with status {{ $labels.status }} in {{ $labels.job }}: {{ $value }}"
          description: "Run flotillactl list-machines to identify them. Their exclusive units have failed over, or are waiting until the machine is confirmed to be fenced."

      - alert: FlotillaUnitFailed
        expr: sum by (job) (flotilla_units_active{active="failed"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Failed units in {{ $labels.job }}: {{ $value }}"
          description: "Run flotillactl list-units to identify them, and flotillactl why UNIT for the cause."

      - alert: FlotillaUnitUnhealthy
        expr: sum by (job) (flotilla_units_health{health="unhealthy"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Unhealthy units in {{ $labels.job }}: {{ $value }}"
          description: "Run flotillactl list-units --fields unit,machine,health to identify them."

      - alert: FlotillaTakeover
        expr: sum by (job, proof) (increase(flotilla_releases_total{proof!="stopped"}[5m])) > 0
        labels: { severity: info }
        annotations:
          summary: Failover from a lost machine in {{ $labels.job }} (proof {{ $labels.proof }})
          description: "Run flotillactl events --since 10m for details."

      - alert: FlotillaLeaseRenewalsSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(flotilla_lease_renewal_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Lease renewals in {{ $labels.job }} take longer than 500 ms
          description: Exclusive units stop when their lease expires. Check for overloaded machines and network congestion.

      - alert: FlotillaBackupOld
        expr: time() - max by (job, unit) (flotilla_backup_timestamp_seconds) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The last successful backup of {{ $labels.unit }} is {{ $value | humanizeDuration }} old
          description: "Run flotillactl list-units --fields unit,backup to see all backups. Adjust the 26-hour threshold to your backup schedule."

      - alert: FlotillaBackupBad
        expr: max by (job, unit) (flotilla_backup_verification_failed) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The latest backup of {{ $labels.unit }} failed verification
          description: "Run flotillactl why {{ $labels.unit }} to see the reason and the last verified snapshot."

      - alert: FlotillaBackupUnverified
        expr: time() - max by (job, unit) (flotilla_backup_verified_timestamp_seconds) > 9 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The backup of {{ $labels.unit }} was last verified {{ $value | humanizeDuration }} ago
          description: "Run flotillactl backup verify {{ $labels.unit }} to verify it now. Adjust the 9-day threshold to match BackupVerify=."
