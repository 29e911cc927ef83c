# Tests of the alert rules, for `promtool test rules`.
rule_files: [alerts.yml]
tests:
  - name: a host that stays down is reported, and one that restarts is not
    interval: 1m
    input_series:
      - series: 'up{job="capsa", instance="a"}'
        values: 1 0x20
      - series: 'up{job="capsa", instance="b"}'
        values: 1 0 0 1x20
    alert_rule_test:
      - {alertname: CapsaDown, eval_time: 3m}
      - alertname: CapsaDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: capsa, instance: a, severity: critical}
            exp_annotations:
              summary: "a does not answer Prometheus."

  - name: a host that stays unready is reported, and one that catches up is not
    interval: 1m
    input_series:
      - series: 'capsa_ready{instance="a"}'
        values: 1 0x20
      - series: 'capsa_ready{instance="b"}'
        values: 1 0 0 1x20
    alert_rule_test:
      - {alertname: CapsaNotReady, eval_time: 2m}
      - alertname: CapsaNotReady
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: "a is not ready for requests. Its log says why."

  - name: a peer is unreachable from the time at which it is first suspected
    interval: 1m
    input_series:
      - series: 'capsa_nodes{instance="a", state="alive"}'
        values: 2 1x20
      - series: 'capsa_nodes{instance="a", state="suspect"}'
        values: 0 1 1 1 0x20
      - series: 'capsa_nodes{instance="a", state="gone"}'
        values: 0 0 0 0 1x20
    alert_rule_test:
      - {alertname: CapsaPeerUnreachable, eval_time: 4m}
      - alertname: CapsaPeerUnreachable
        eval_time: 7m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: "a cannot reach other nodes. `capsa peers` names them."

  - name: missing copies are reported after minutes, unless they are made in time
    interval: 1m
    input_series:
      - series: 'capsa_missing_copies{instance="a"}'
        values: 0 3x20
      - series: 'capsa_missing_copies{instance="b"}'
        values: 0 9 5 2 0x20
    alert_rule_test:
      - {alertname: CapsaCopiesMissing, eval_time: 9m}
      - alertname: CapsaCopiesMissing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: "Files of a lack copies. `capsa status` says why."

  - name: the alert stays when a risk becomes a loss
    interval: 1m
    input_series:
      - series: 'capsa_safety{instance="a", level="risk"}'
        values: 1x6 0x20
      - series: 'capsa_safety{instance="a", level="lost"}'
        values: 0x6 1x20
      - series: 'capsa_safety{instance="b", level="working"}'
        values: 1x20
    alert_rule_test:
      - alertname: CapsaDataAtRisk
        eval_time: 8m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations:
              summary: "Files of a are at risk or lost. `capsa status` says what to do."

  - name: a full disk is reported
    interval: 1m
    input_series:
      - series: 'capsa_disk_failed{instance="a"}'
        values: 0x20
      - series: 'capsa_disk_full{instance="a"}'
        values: 0 0 1x20
    alert_rule_test:
      - {alertname: CapsaDiskUnusable, eval_time: 1m}
      - alertname: CapsaDiskUnusable
        eval_time: 8m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations:
              summary: "The disk of a is full or has failed, and accepts no new data."

  - name: only the errors of the server count as failures
    interval: 1m
    input_series:
      - series: 'capsa_requests_total{instance="a", frontend="s3", operation="GetObject", status="200"}'
        values: 0+100x20
      - series: 'capsa_requests_total{instance="a", frontend="s3", operation="GetObject", status="aborted"}'
        values: 0+4x20
      - series: 'capsa_requests_total{instance="a", frontend="s3", operation="PutObject", status="503"}'
        values: 0+4x20
      - series: 'capsa_requests_total{instance="b", frontend="s3", operation="HeadObject", status="404"}'
        values: 0+100x20
      - series: 'capsa_requests_total{instance="b", frontend="s3", operation="GetObject", status="disconnected"}'
        values: 0+100x20
      - series: 'capsa_requests_total{instance="b", frontend="s3", operation="other", status="501"}'
        values: 0+100x20
    alert_rule_test:
      - alertname: CapsaRequestsFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels: {instance: a, frontend: s3, severity: critical}
            exp_annotations:
              summary: "Over 5% of the s3 requests to a fail."

  - name: slow lookups are reported, and long downloads are not
    interval: 1m
    input_series:
      - series: 'capsa_request_duration_seconds_bucket{instance="a", frontend="s3", operation="HeadObject", le="1"}'
        values: 0+50x20
      - series: 'capsa_request_duration_seconds_bucket{instance="a", frontend="s3", operation="HeadObject", le="2.5"}'
        values: 0+100x20
      - series: 'capsa_request_duration_seconds_bucket{instance="a", frontend="s3", operation="HeadObject", le="+Inf"}'
        values: 0+100x20
      - series: 'capsa_request_duration_seconds_bucket{instance="b", frontend="s3", operation="GetObject", le="1"}'
        values: 0x20
      - series: 'capsa_request_duration_seconds_bucket{instance="b", frontend="s3", operation="GetObject", le="2.5"}'
        values: 0+100x20
      - series: 'capsa_request_duration_seconds_bucket{instance="b", frontend="s3", operation="GetObject", le="+Inf"}'
        values: 0+100x20
    alert_rule_test:
      - alertname: CapsaRequestsSlow
        eval_time: 13m
        exp_alerts:
          - exp_labels: {instance: a, frontend: s3, severity: warning}
            exp_annotations:
              summary: "Over 10% of the small S3 requests to a take more than a second."
