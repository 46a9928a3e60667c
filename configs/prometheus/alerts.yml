# Starter alerts. In Prometheus, set rule_files: [alerts.yml], and add each node's control.metrics as a target of the job
# "error-aggregator". Times are generous: a node restarts in seconds, and looks every 15 minutes for errors
# that need an issue.
groups:
  - name: error-aggregator
    rules:
      - alert: NodeDown
        expr: up{job="error-aggregator"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }}: the node is not responding; programs keep their errors on disk"
      - alert: RecordsNotStored
        expr: increase(error_aggregator_batches_failed_total[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }}: the node cannot store errors (aggregator doctor: directory)"
      - alert: RecordsRefused
        expr: sum by (instance, service, reason) (increase(error_aggregator_records_refused_total[15m])) > 100
        for: 15m
        annotations:
          summary: "{{ $labels.instance }}: the node is refusing many errors from {{ $labels.service }}: {{ $labels.reason }}"
      - alert: NobodyMayFile
        # After a failure, a node stands back for only 5 minutes, and fails again at the next run.
        expr: max(error_aggregator_filing_enabled) == 1 and on () max(min_over_time(error_aggregator_candidate[20m])) == 0
        for: 30m
        annotations:
          summary: "issues are on, but no machine can create them (aggregator doctor: token, permission, repository)"
      - alert: NotFiled
        expr: sum by (instance, reason) (error_aggregator_unfiled{reason!~"CAP_REACHED|NOT_ELECTED|FILING_OFF"}) > 0
        for: 1h
        annotations:
          summary: "{{ $labels.instance }}: errors have waited for an issue for an hour: {{ $labels.reason }}"
      - alert: BundlesStopped
        expr: time() - error_aggregator_bundle_time_seconds > 3600 and error_aggregator_bundle_time_seconds > 0
        annotations:
          summary: "{{ $labels.instance }}: has not looked for errors that need an issue within an hour"
      - alert: Alone
        expr: error_aggregator_links == 0 and on (instance) sum by (instance) (error_aggregator_members) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: is not connected to any other machine (aggregator doctor: machines)"
      - alert: NotDelivering
        expr: error_aggregator_undelivered{state="waiting"} > 0 and on (instance) time() - error_aggregator_delivery_time_seconds > 300
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: no full node takes this light node's errors (aggregator doctor: machines)"
      - alert: Behind
        expr: error_aggregator_lag_seconds > 120
        for: 5m
        annotations:
          summary: "{{ $labels.instance }}: has been out of sync with another machine for two minutes"
      - alert: GitHubLimitNearlyUsedUp
        expr: error_aggregator_github_remaining / error_aggregator_github_limit < 0.1
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: less than a tenth of GitHub's {{ $labels.resource }} rate limit is left"
      - alert: LoopLate
        expr: error_aggregator_loop_delay_seconds > 1
        for: 10m
        annotations:
          summary: "{{ $labels.instance }}: the event loop is delayed by more than a second"
      - alert: NotificationsDoNotArrive
        expr: increase(error_aggregator_notifications_total{outcome="failed"}[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.target }} does not accept notifications (aggregator notify --test)"
