import { displayName } from '../../base/tenants/route-key.ts'
import { diagnosePort } from '../../ingress/access/diagnose-port.ts'
import type { TcpPort } from '../../ingress/access/tcp-port.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { hasExpired } from '../../proxy/tcp-ports.ts'
import { recordHandler } from '../../state/records/record-kind.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { PORT_OPERATIONS, findCaseMismatch } from './port-operations.ts'
import { PORT } from './port-record.ts'
import { findStrictModeRefusal } from './strict-mode.ts'

/** How often the node checks for closed or expired ports. */
const CHECK_INTERVAL_MS = 500

/**
 * Lets operators open TCP ports from `proxy.tcp_port_range` through any node. Every node then
 * listens on those ports.
 */
export const ports = defineFeature({
  operations: PORT_OPERATIONS,
  build: (node, primary) => {
    const { records, events, nodeId, proxy } = node
    /** The ports that were open at the last check or have been opened since. */
    const openPorts = new Map<string, TcpPort>()
    let timer: NodeJS.Timeout | undefined
    // Emits `port.closed` for ports that were closed, have expired, or whose tenant was deleted.
    // Every node detects this, but only the oldest emits the event.
    const reportClosedPorts = (): void => {
      for (const [key, port] of openPorts) {
        if (!hasExpired(port) && records.has(PORT, key)) continue
        openPorts.delete(key)
        if (primary?.nodeOrder.coordinatorId !== nodeId) continue
        const { endpointId: subject, tenantId } = port
        events.emit({ type: 'port.closed', subject, tenantId, data: { port: Number(key) } })
      }
    }
    primary?.problems.watch(() => findPortProblems(node))
    return {
      node,
      settings: () => (primary?.configuration.effective ?? node.config).proxy,
      recordHandlers: [
        recordHandler(PORT, (key, record) => {
          // Validate the key, because an imported record may have a key that is not a port number.
          if (!/^[1-9]\d{0,4}$/.test(key)) return
          proxy.tcpPorts.set(Number(key), record?.value)
          if (primary && record && !hasExpired(record.value)) openPorts.set(key, record.value)
        }),
      ],
      start: async () => {
        for (const key of openPorts.keys()) if (!records.has(PORT, key)) openPorts.delete(key)
        timer = setInterval(reportClosedPorts, CHECK_INTERVAL_MS).unref()
      },
      close: () => clearInterval(timer),
    }
  },
})

/**
 * Reports the TCP ports that cannot accept connections. A port opened through the API and later
 * blocked by an access rule is not reported, since the operator intended that.
 */
function findPortProblems(node: NodeServices): ProblemDetails[] {
  return node.proxy.tcpPorts.list().flatMap(({ port, number, isFixed, failure }) => {
    const cause =
      failure ??
      (isFixed ? diagnosePort(node, port) : undefined) ??
      findStrictModeRefusal(node, port) ??
      findCaseMismatch(node, port)
    if (cause === undefined) return []
    const name = displayName(node.tenants.toRouteKey(port.tenantId, port.endpointId))
    return {
      code: 'port-unavailable',
      subject: String(number),
      text: `TCP port ${number} for ${name} is not accepting connections: ${cause}`,
      remedy: isFixed
        ? 'fix the cause, or change proxy.tcp_ports; the node retries every second'
        : `fix the cause, or run "piko port close ${number}" and open another port`,
    }
  })
}
