import { displayName } from '../../tenants/route-key.ts'
import type { TcpPort } from '../../access/tcp-port.ts'
import type { Fault } from '../../problems/problem-list.ts'
import { hasExpired } from '../../proxy/tcp-ports.ts'
import { recordHandler } from '../../records/record-kind.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { PORT_OPERATIONS, diagnosePort } from './port-operations.ts'
import { PORT } from './port-record.ts'

/** How often the node checks for closed or expired ports. */
const CHECK_INTERVAL_MS = 500

/**
 * Lets operators open TCP ports from the range through any node. Every node then listens on them.
 */
export const ports = defineFeature({
  operations: PORT_OPERATIONS,
  build: (node, primary) => {
    const { records, events, nodeId, proxy } = node
    /** The ports that were open at the last check or have been opened since. */
    const openPorts = new Map<string, TcpPort>()
    let timer: NodeJS.Timeout | undefined
    // A port also closes when it expires or its tenant is deleted. Every node sees that, but only
    // the oldest emits the event.
    const reportClosedPorts = (): void => {
      for (const [key, port] of openPorts) {
        if (!hasExpired(port) && records.has(PORT, key)) continue
        openPorts.delete(key)
        if (primary?.order.firstWith('tcp-ports') !== nodeId) continue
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
          // An imported record may have any key.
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
 * Reports the ports that cannot accept connections. An allocated port that a later access rule has
 * closed is not a problem, since the operator intended that.
 */
function findPortProblems(node: NodeServices): Fault[] {
  return node.proxy.tcpPorts.list().flatMap(({ port, number, isFixed, failure }) => {
    const cause = failure ?? (isFixed ? diagnosePort(node, port) : undefined)
    if (cause === undefined) return []
    const name = displayName(node.tenants.toRouteKey(port.tenantId, port.endpointId))
    return {
      code: 'port-unavailable',
      subject: String(number),
      text: `the TCP port ${number} of ${name} does not accept connections: ${cause}`,
      remedy: isFixed
        ? 'fix the cause, or change proxy.tcp_ports; the node retries every second'
        : `fix the cause, or run "piko admin port close ${number}" and open another port`,
    }
  })
}
