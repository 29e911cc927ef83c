# Alert rules for capsa nodes that Prometheus scrapes in jobs whose names begin with "capsa". The times suit servers
# that are always on. For laptops, which sleep, use days instead of minutes.
# Check your changes with: promtool test rules alerts_test.yml
groups:
  - name: capsa
    rules:
      - alert: CapsaDown
        expr: up{job=~"capsa.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus."

      # A load balancer sends such a host no requests, so none fail there.
      - alert: CapsaNotReady
        expr: capsa_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready for requests. Its log says why."

      - alert: CapsaPeerUnreachable
        expr: sum without (state) (capsa_nodes{state!="alive"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach other nodes. `capsa peers` names them."

      - alert: CapsaCopiesMissing
        expr: capsa_missing_copies > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Files of {{ $labels.instance }} lack copies. `capsa status` says why."

      - alert: CapsaDataAtRisk
        expr: sum without (level) (capsa_safety{level=~"risk|lost"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Files of {{ $labels.instance }} are at risk or lost. `capsa status` says what to do."

      - alert: CapsaDiskUnusable
        expr: capsa_disk_failed + capsa_disk_full > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full or has failed, and accepts no new data."

      - alert: CapsaRequestsFailing
        expr: |
          sum without (operation, status) (rate(capsa_requests_total{status=~"5..|aborted", status!="501"}[5m]))
            / sum without (operation, status) (rate(capsa_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Over 5% of the {{ $labels.frontend }} requests to {{ $labels.instance }} fail."

      # The duration of these operations does not depend on the size of an object, or on the client's connection.
      - alert: CapsaRequestsSlow
        expr: |
          histogram_quantile(0.9, sum without (operation) (
            rate(capsa_request_duration_seconds_bucket{operation=~"HeadObject|HeadBucket|DeleteObject"}[5m])
          )) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 10% of the small S3 requests to {{ $labels.instance }} take more than a second."
