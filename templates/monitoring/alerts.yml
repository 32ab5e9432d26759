# Alert rules for Prometheus. They expect one scrape job for each cluster, with all its members as targets.
# docs/guides/monitoring.md has the job. Only the leader reports on the cluster, so sums over members count nothing twice.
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
          summary: No member of {{ $labels.job }} answers
          description: If the members are down, exclusive units have stopped. Otherwise check the network and the token of Prometheus.

      # Flotilla's own verdict, with its severity. Some rules below report the same problems as totals.
      - alert: FlotillaProblem
        expr: max by (job, kind, severity, subject) (flotilla_problem{severity!="info"})
        for: 1m
        annotations:
          summary: "{{ $labels.subject }} in {{ $labels.job }}: {{ $labels.kind }}"
          description: flotillactl cluster status shows the details.

      - alert: FlotillaNoLeader
        expr: max by (job) (flotilla_raft_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of {{ $labels.job }} knows a leader
          description: Exclusive units stop when their leases end, and nothing can be changed. A majority of members has to run and reach each other.

      - alert: FlotillaMemberDown
        expr: flotilla:member_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The member {{ $labels.instance }} does not answer
          description: "Look at it with: flotillactl member list, and on its machine: journalctl -u flotillad"

      - alert: FlotillaMachineAway
        expr: sum by (job, status) (flotilla_machines{status=~"connecting|suspect|lost"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Machines of {{ $labels.job }} that are {{ $labels.status }}: {{ $value }}"
          description: "flotillactl list-machines shows which. Their exclusive units have moved, or wait for a proof."

      - alert: FlotillaUnitFailed
        expr: sum by (job) (flotilla_units_active{active="failed"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Units of {{ $labels.job }} that have failed: {{ $value }}"
          description: "flotillactl list-units shows which, and flotillactl why UNIT explains one."

      - alert: FlotillaUnitUnhealthy
        expr: sum by (job) (flotilla_units_health{health="unhealthy"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Units of {{ $labels.job }} that are unhealthy: {{ $value }}"
          description: "flotillactl list-units --fields unit,machine,health shows which."

      - alert: FlotillaTakeover
        expr: sum by (job, proof) (increase(flotilla_releases_total{proof!="stopped"}[5m])) > 0
        labels: { severity: info }
        annotations:
          summary: Units of {{ $labels.job }} were released from a lost machine ({{ $labels.proof }})
          description: "flotillactl events --since 10m shows what happened."

      - alert: FlotillaLeaseRenewalsSlow
        expr: histogram_quantile(0.99, sum by (job, le) (rate(flotilla_lease_renewal_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Machines of {{ $labels.job }} take longer than half a second to renew their leases
          description: An exclusive unit stops when its lease ends. Look for machines or a network that are too busy.

      - alert: FlotillaBackupOld
        expr: time() - max by (job, unit) (flotilla_backup_timestamp_seconds) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The last good backup of {{ $labels.unit }} is {{ $value | humanizeDuration }} old
          description: "flotillactl list-units --fields unit,backup shows all. Change 26 hours to what fits your schedule."

      - alert: FlotillaBackupBad
        expr: max by (job, unit) (flotilla_backup_verification_failed) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The latest backup of {{ $labels.unit }} could not be restored and checked
          description: "flotillactl why {{ $labels.unit }} has the reason and the last good snapshot."

      - alert: FlotillaBackupUnverified
        expr: time() - max by (job, unit) (flotilla_backup_verified_timestamp_seconds) > 9 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The backup of {{ $labels.unit }} was last verified {{ $value | humanizeDuration }} ago
          description: "flotillactl backup verify {{ $labels.unit }} does it now. Change 9 days to what fits BackupVerify=."
