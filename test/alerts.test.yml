# For `promtool test rules`: see monitoring.test.ts.
rule_files: [../templates/monitoring/alerts.yml]
evaluation_interval: 5m
tests:
  - name: all members stay down for more than a day, beside a target that is no member
    interval: 5m
    input_series:
      - { series: 'up{job="harbour",instance="m1"}', values: 1 0x400 }
      - { series: 'flotilla_raft_term{job="harbour",instance="m1"}', values: 2 stale }
      - { series: 'up{job="node",instance="m1"}', values: 1 0x400 }
    promql_expr_test:
      - expr: count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 30h
        exp_samples:
          - { labels: '{alertname="FlotillaDown",job="harbour",severity="critical"}', value: 1 }
          - { labels: '{alertname="FlotillaMemberDown",job="harbour",severity="warning"}', value: 1 }
  - name: problems keep the severity of the verdict
    interval: 5m
    input_series:
      - {
          series: 'flotilla_problem{job="harbour",kind="unit-unplaced",severity="critical",subject="a"}',
          values: 1x3,
        }
      - {
          series: 'flotilla_problem{job="harbour",kind="backup-missing",severity="warning",subject="a"}',
          values: 1x3,
        }
      - {
          series: 'flotilla_problem{job="harbour",kind="machine-changing",severity="info",subject="m1"}',
          values: 1x3,
        }
    promql_expr_test:
      - expr: count by (kind, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{kind="unit-unplaced",severity="critical"}', value: 1 }
          - { labels: '{kind="backup-missing",severity="warning"}', value: 1 }
