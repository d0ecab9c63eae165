import { isIpOrCidr } from '#io/net/limits/cidr-set.ts'
import { shapeValidator } from '#std/shape.ts'
import type { TcpPort } from '../../ingress/access/tcp-port.ts'
import { defineRecordKind } from '../../state/records/record-kind.ts'

const parseShape = shapeValidator({
  endpointId: 'text',
  tenantId: 'text',
  incarnation: 'text?',
  networks: 'list',
  isPublic: 'boolean',
  untilMs: 'integer?',
})

/**
 * A TCP port allocated from `proxy.tcp_port_range`, keyed by port number. The record is kept after
 * the port expires, and a deleted record leaves a tombstone for 30 days. Every node can therefore
 * tell how long a port number has been unused, even after a restart.
 */
export const PORT = defineRecordKind<TcpPort>({
  name: 'port',
  auditedFields: ['endpointId', 'tenantId', 'networks', 'isPublic', 'untilMs'],
  parse: (value) => {
    const port = parseShape(value)
    const isValid = port?.networks.every((cidr) => typeof cidr === 'string' && isIpOrCidr(cidr))
    return isValid === true ? (port as TcpPort) : undefined
  },
  budget: 65_535,
  getTenantId: (_key, { tenantId }) => tenantId,
})
