# Prometheus alert rules for Piko agents. Agents expose metrics only if server.enabled is set.
# Each runbook_url points to a page in docs/manage/runbooks on how to diagnose and fix the alert.
groups:
  - name: piko-agents
    rules:
      - alert: PikoAgentDown
        expr: up == 0 and on (job, instance) last_over_time(piko_agent_listeners_on_one_node[1h])
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Agent {{ $labels.instance }} is not responding
          description: Prometheus cannot scrape an agent that was up within the last hour.
          runbook_url: docs/manage/runbooks/agent-down.md

      - alert: PikoAgentDisconnected
        expr: sum by (job, endpoint) (piko_agent_connected_tunnels) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No agent is connected for endpoint {{ $labels.endpoint }}
          description: The agents are running but have no tunnel to any node. Requests to the endpoint get a 502.
          runbook_url: docs/manage/runbooks/agent-disconnected.md

      - alert: PikoServiceDown
        expr: piko_agent_service_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The service behind endpoint {{ $labels.endpoint }} is down
          description: Agent {{ $labels.instance }} cannot connect to the service.
          runbook_url: docs/manage/runbooks/service-down.md

      - alert: PikoAgentOnOneNode
        expr: piko_agent_listeners_on_one_node > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} listeners on {{ $labels.instance }} depend on a single node'
          description: All of their tunnels go to the same node even though the cluster has others. Losing that node would interrupt them.
          runbook_url: docs/manage/runbooks/agent-on-one-node.md
