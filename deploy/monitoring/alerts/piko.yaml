# Alerts about nodes, for Prometheus. Severity `critical`: clients are affected, or soon will be.
# Each runbook_url leads to a page of docs/manage/runbooks: what it means, what to check, what to do.
groups:
  - name: piko-requests
    rules:
      - alert: PikoRequestsFailing
        expr: |
          sum by (job) (rate(piko_proxy_errors_total{reason!~"client_.*|refused|no_upstreams"}[5m]))
            / sum by (job) (rate(piko_proxy_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests through Piko fail'
          description: Upstreams of {{ $labels.job }} do not respond, or the way to them breaks off.
          runbook_url: docs/manage/runbooks/requests-failing.md

      # The endpoint `other` has the requests for names that no service ever had.
      - alert: PikoEndpointFailing
        expr: |
          sum by (job, endpoint) (rate(piko_endpoint_errors_total{
            endpoint!="other", reason!~"client_.*|refused"
          }[5m]))
            / sum by (job, endpoint) (rate(piko_endpoint_requests_total[5m])) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests for endpoint {{ $labels.endpoint }} fail'
          description: Its service is down or too slow, or its agents have lost their tunnels.
          runbook_url: docs/manage/runbooks/endpoint-failing.md

      - alert: PikoRetriesDenied
        expr: sum by (job) (rate(piko_proxy_retries_total{result="denied"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Requests fail without a second attempt
          description: So many upstreams of {{ $labels.job }} fail that retries have reached a fifth of all requests.
          runbook_url: docs/manage/runbooks/retries-denied.md

  - name: piko-cluster
    rules:
      - alert: PikoNodeDown
        expr: up == 0 and on (job, instance) last_over_time(piko_node_ready[1h])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} does not respond
          description: Prometheus cannot read the metrics of a node that was there within the last hour.
          runbook_url: docs/manage/runbooks/node-down.md

      - alert: PikoNodeLost
        expr: max by (job) (max_over_time(piko_cluster_nodes{status="unreachable"}[10m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A node of {{ $labels.job }} disappeared without leaving
          description: Other nodes lost contact with it within the last 10 minutes. It crashed, was killed, or is cut off.
          runbook_url: docs/manage/runbooks/node-lost.md

      - alert: PikoNodeNotReady
        expr: piko_node_ready == 0 unless on (job, instance) piko_node_draining == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} runs and takes no requests
          description: It has not finished its start, usually because it finds no other node, or its gossip port receives nothing.
          runbook_url: docs/manage/runbooks/node-not-ready.md

      - alert: PikoNodeUninformed
        expr: piko_node_uninformed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} serves without the records of the cluster
          description: It reached no serving node at its start. It may admit revoked tokens and blocked endpoints.
          runbook_url: docs/manage/runbooks/node-uninformed.md

      - alert: PikoDatabaseDown
        expr: piko_database_up == 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} cannot use its database
          description: Traffic goes on, but revocations, blocks and changes of tenants get a 503.
          runbook_url: docs/manage/runbooks/database-down.md

      # It leaves to PikoNodeUninformed, PikoNodeNotReady and PikoDatabaseDown what they report.
      - alert: PikoNodeHasProblem
        expr: |
          piko_problem{code!~"uninformed|isolated|config-not-reloaded|certificate-.*"} == 1
            unless (piko_problem{code="database-unwritable"} and on (job, instance) piko_database_up == 0)
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} has the problem {{ $labels.code }}'
          description: The command "piko status problems" shows the reason and the remedy.
          runbook_url: docs/manage/runbooks/node-has-problem.md

      - alert: PikoClusterSplit
        expr: |
          max by (job) (piko_cluster_nodes{status="active"})
            != min by (job) (piko_cluster_nodes{status="active"})
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Nodes of {{ $labels.job }} disagree about who belongs to the cluster
          description: Requests that reach a node of one part find no endpoints of the other part.
          runbook_url: docs/manage/runbooks/cluster-split.md

      - alert: PikoTunnelsLost
        expr: |
          sum by (job) (piko_upstreams_connected_upstreams)
            < 0.5 * max_over_time(sum by (job) (piko_upstreams_connected_upstreams)[15m:15s])
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: More than half of the tunnels of {{ $labels.job }} are gone
          description: '{{ $value }} are left. Agents have stopped, or do not reach the nodes.'
          runbook_url: docs/manage/runbooks/tunnels-lost.md

  - name: piko-capacity
    rules:
      - alert: PikoEventLoopBusy
        expr: rate(piko_event_loop_busy_seconds_total[5m]) > 0.85
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its capacity'
          description: Its event loop has hardly any time left, so that requests wait for each other.
          runbook_url: docs/manage/runbooks/event-loop-busy.md

      - alert: PikoHeapNearLimit
        expr: nodejs_heap_size_used_bytes / on (job, instance) piko_heap_limit_bytes > 0.9
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its heap'
          description: At 100 % the process ends, with every request in flight.
          runbook_url: docs/manage/runbooks/heap-near-limit.md

      - alert: PikoFilesNearLimit
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) piko_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors'
          description: Each connection and each tunnel takes one. Without any left, new ones are refused.
          runbook_url: docs/manage/runbooks/files-near-limit.md

      - alert: PikoLimitReached
        expr: |
          sum by (job, instance, limit) (rate(piko_limits_exceeded_total{
            limit=~"open_files|limits.max_buffered_bytes|(proxy|upstream).limits.max_(connections|tunnels)"
          }[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses work because of {{ $labels.limit }}'
          description: The node protects itself. Clients and agents get errors although nothing is broken.
          runbook_url: docs/manage/runbooks/limit-reached.md

      - alert: PikoTenantNearLimit
        expr: |
          max by (job, tenant, limit) (
            piko_tenant_usage / on (job, instance, tenant, limit) piko_tenant_limit
          ) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its {{ $labels.limit }}'
          description: At 100 % its agents or clients are refused. Other tenants are not affected.
          runbook_url: docs/manage/runbooks/tenant-near-limit.md

  - name: piko-security
    rules:
      - alert: PikoCertificateExpiring
        expr: |
          piko_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
            unless piko_tls_certificate_expiry_timestamp_seconds - time() > piko_tls_certificate_lifetime_seconds * 7 / 90
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: 'A certificate of the {{ $labels.port }} port expires in {{ $value | humanizeDuration }}'
          description: 'Its renewal has failed. "piko status problems" shows which one {{ $labels.instance }} needs.'
          runbook_url: docs/manage/runbooks/certificate-expiring.md

      - alert: PikoCertificateNotIssued
        expr: max by (job, state) (piko_acme_certificates{state=~"failing|deferred"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'Automatic certificates are {{ $labels.state }}'
          description: '{{ $labels.job }} does not get the certificates of {{ $value }} names.'
          runbook_url: docs/manage/runbooks/certificate-not-issued.md

      - alert: PikoAgentsRefused
        expr: sum by (job, reason) (rate(piko_auth_refusals_total{port="upstream"}[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Agents are refused: {{ $labels.reason }}'
          description: Their tokens do not give access to {{ $labels.job }}, and they go on trying.
          runbook_url: docs/manage/runbooks/agents-refused.md

      - alert: PikoKeySetNotLoaded
        expr: |
          increase(piko_auth_key_set_loads_total{result="failed"}[15m]) > 0
            unless on (job, instance) increase(piko_auth_key_set_loads_total{result="loaded"}[15m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot load the keys that verify tokens'
          description: Tokens that are signed with a new key are refused, and after a restart all tokens are.
          runbook_url: docs/manage/runbooks/key-set-not-loaded.md

      - alert: PikoConfigNotReloaded
        expr: piko_config_last_reload_successful == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} runs with an old configuration'
          description: The changed file has a mistake. The next restart would fail.
          runbook_url: docs/manage/runbooks/config-not-reloaded.md

      - alert: PikoWebhookFailing
        expr: |
          sum by (job, webhook) (rate(piko_webhooks_failed_total[5m])) > 0
            unless sum by (job, webhook) (rate(piko_webhooks_sent_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.webhook }} accepts no events of {{ $labels.job }}'
          description: Events wait for an hour. After that they are lost.
          runbook_url: docs/manage/runbooks/webhook-failing.md
