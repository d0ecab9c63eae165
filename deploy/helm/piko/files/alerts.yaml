# Prometheus alert rules for Piko nodes. `critical` means that clients are affected or soon will be.
# Each runbook_url points to a page in docs/manage/runbooks on how to diagnose and fix the alert.
#
# The failures of a share (`piko http`, `piko tcp`) concern only its owner, so rules subtract them.
# `all - shares or all` keeps the nodes that have no series for shares. Subtracting before `rate`
# is exact, whereas two rates are extrapolated differently and leave a remainder.
groups:
  - name: piko-requests
    rules:
      - alert: PikoRequestsFailing
        expr: |
          sum by (job) (rate((
            piko_proxy_errors_total{reason!~"client_.*|refused|no_upstreams"} - piko_proxy_share_errors_total
              or piko_proxy_errors_total{reason!~"client_.*|refused|no_upstreams"}
          )[5m:15s]))
            / sum by (job) (rate((
              sum without (method, status) (piko_proxy_requests_total) - piko_proxy_share_requests_total
                or sum without (method, status) (piko_proxy_requests_total)
            )[5m:15s])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of requests through Piko are failing'
          description: Upstreams of {{ $labels.job }} are not responding, or connections to them are being lost.
          runbook_url: docs/manage/runbooks/requests-failing.md

      # The endpoint label `other` collects requests for endpoints that were never registered.
      - alert: PikoEndpointFailing
        expr: |
          sum by (job, endpoint) (rate((
            piko_endpoint_errors_total{endpoint!="other", reason!~"client_.*|refused"} - piko_endpoint_share_errors_total
              or piko_endpoint_errors_total{endpoint!="other", reason!~"client_.*|refused"}
          )[5m:15s]))
            / sum by (job, endpoint) (rate(piko_endpoint_requests_total[5m:15s])) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of requests to endpoint {{ $labels.endpoint }} are failing'
          description: The endpoint's service is unreachable, or it has no agent. Denied and rate-limited requests are not failures.
          runbook_url: docs/manage/runbooks/endpoint-failing.md

      - alert: PikoRetriesDenied
        expr: |
          sum by (job) (rate((
            piko_proxy_retries_total{result="denied"} - ignoring (result) piko_proxy_share_retries_denied_total
              or ignoring (result) piko_proxy_retries_total{result="denied"}
          )[3m:15s])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Requests are failing without being retried
          description: So many upstreams of {{ $labels.job }} are failing that the retry budget (20 % of requests) is exhausted.
          runbook_url: docs/manage/runbooks/retries-denied.md

  - name: piko-cluster
    rules:
      - alert: PikoNodeDown
        expr: up == 0 and on (job, instance) last_over_time(piko_node_ready[1h])
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} is not responding
          description: Prometheus cannot scrape a node that was up within the last hour.
          runbook_url: docs/manage/runbooks/node-down.md

      - alert: PikoNodeLost
        expr: max by (job) (max_over_time(piko_cluster_nodes{status="unreachable"}[10m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A node of {{ $labels.job }} disappeared without a graceful shutdown
          description: Other nodes lost contact with it within the last 10 minutes. It crashed, was killed, or is partitioned from the cluster.
          runbook_url: docs/manage/runbooks/node-lost.md

      - alert: PikoNodeNotReady
        expr: piko_node_ready == 0 unless on (job, instance) piko_node_draining == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} is running but not ready
          description: The node has not finished starting, usually because it cannot find any peers or its gossip port receives no traffic.
          runbook_url: docs/manage/runbooks/node-not-ready.md

      - alert: PikoNodeUninformed
        expr: piko_node_uninformed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.instance }} is serving without the cluster's state
          description: The node could not reach any serving peer at startup. It may accept revoked tokens and serve blocked endpoints.
          runbook_url: docs/manage/runbooks/node-uninformed.md

      - alert: PikoDatabaseDown
        expr: piko_database_up == 0
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.instance }} cannot use its database
          description: Traffic is unaffected, but revocations, blocks and tenant changes fail with a 503.
          runbook_url: docs/manage/runbooks/database-down.md

      # Excludes problems that have their own alert, such as PikoNodeUninformed, PikoNodeNotReady
      # and PikoDatabaseDown.
      - alert: PikoNodeHasProblem
        expr: |
          piko_problem{code!~"uninformed|isolated|secret-mismatch|config-not-reloaded|certificate-.*"} == 1
            unless (piko_problem{code="database-unwritable"} and on (job, instance) piko_database_up == 0)
        for: 15s
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} reports the problem {{ $labels.code }}'
          description: Run "piko problem list" for the cause and the fix.
          runbook_url: docs/manage/runbooks/node-has-problem.md

      - alert: PikoClusterSplit
        expr: |
          max by (job) (piko_cluster_nodes{status="active"})
            != min by (job) (piko_cluster_nodes{status="active"})
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Nodes of {{ $labels.job }} disagree about cluster membership
          description: The cluster is partitioned. Requests that arrive on one side cannot reach endpoints on the other.
          runbook_url: docs/manage/runbooks/cluster-split.md

      - alert: PikoTunnelsLost
        expr: |
          sum by (job) (
            piko_upstreams_connected_upstreams - piko_upstreams_share_upstreams or piko_upstreams_connected_upstreams
          ) < 0.5 * max_over_time(sum by (job) (
            piko_upstreams_connected_upstreams - piko_upstreams_share_upstreams or piko_upstreams_connected_upstreams
          )[15m:15s])
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: More than half of the tunnels of {{ $labels.job }} were lost
          description: '{{ $value }} tunnels remain. Agents have stopped or cannot reach the nodes.'
          runbook_url: docs/manage/runbooks/tunnels-lost.md

  - name: piko-capacity
    rules:
      - alert: PikoEventLoopBusy
        expr: rate(piko_event_loop_busy_seconds_total[5m]) > 0.85
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its capacity'
          description: The event loop is nearly saturated, so requests are queueing.
          runbook_url: docs/manage/runbooks/event-loop-busy.md

      - alert: PikoHeapNearLimit
        expr: nodejs_heap_size_used_bytes / on (job, instance) piko_heap_limit_bytes > 0.9
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its heap'
          description: At 100 %, the process crashes and all in-flight requests fail.
          runbook_url: docs/manage/runbooks/heap-near-limit.md

      - alert: PikoFilesNearLimit
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) piko_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its file descriptors'
          description: Each connection and tunnel uses a file descriptor. When they run out, new connections are refused.
          runbook_url: docs/manage/runbooks/files-near-limit.md

      # The window is shorter than `for`. Otherwise a spike that has ended would still fire the alert.
      - alert: PikoLimitReached
        expr: |
          sum by (job, instance, limit) (rate(piko_limits_exceeded_total{
            limit=~"open_files|memory|overload|limits.max_buffered_bytes|(proxy|upstream).limits.max_(connections|tunnels)"
          }[3m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is shedding load because of {{ $labels.limit }}'
          description: The node is protecting itself from overload. Clients and agents get errors even though nothing is broken.
          runbook_url: docs/manage/runbooks/limit-reached.md

      - alert: PikoTenantNearLimit
        expr: |
          max by (job, tenant, limit) (
            piko_tenant_usage / on (job, instance, tenant, limit) piko_tenant_limit
          ) > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.tenant }} is using {{ $value | humanizePercentage }} of its {{ $labels.limit }}'
          description: At 100 %, the tenant's agents or clients are rejected. Other tenants are not affected.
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
          summary: 'A certificate for the {{ $labels.port }} port expires in {{ $value | humanizeDuration }}'
          description: 'Renewal has failed. Run "piko problem list" to see which certificate {{ $labels.instance }} needs.'
          runbook_url: docs/manage/runbooks/certificate-expiring.md

      - alert: PikoCertificateNotIssued
        expr: max by (job, state) (piko_acme_certificates{state=~"failing|deferred"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'Automatic certificates are {{ $labels.state }}'
          description: '{{ $labels.job }} cannot obtain certificates for {{ $value }} names.'
          runbook_url: docs/manage/runbooks/certificate-not-issued.md

      - alert: PikoAgentsRefused
        expr: sum by (job, reason) (rate(piko_auth_refusals_total{port="upstream"}[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Agents are being rejected: {{ $labels.reason }}'
          description: The agents' tokens do not grant access to {{ $labels.job }}, and the agents keep retrying.
          runbook_url: docs/manage/runbooks/agents-refused.md

      - alert: PikoKeySetNotLoaded
        expr: |
          increase(piko_auth_key_set_loads_total{result="failed"}[15m]) > 0
            unless on (job, instance) increase(piko_auth_key_set_loads_total{result="loaded"}[15m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot load the JWKS for verifying tokens'
          description: Tokens signed with a new key are rejected. After a restart, all tokens will be rejected.
          runbook_url: docs/manage/runbooks/key-set-not-loaded.md

      - alert: PikoConfigNotReloaded
        expr: piko_config_last_reload_successful == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} failed to reload its configuration'
          description: The changed config file is invalid, so the old configuration is still in use. The next restart would fail.
          runbook_url: docs/manage/runbooks/config-not-reloaded.md

      - alert: PikoWebhookFailing
        expr: |
          sum by (job, webhook) (rate(piko_webhooks_failed_total[5m])) > 0
            unless sum by (job, webhook) (rate(piko_webhooks_sent_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.webhook }} is not accepting events from {{ $labels.job }}'
          description: Undelivered events are queued for an hour and then dropped.
          runbook_url: docs/manage/runbooks/webhook-failing.md
