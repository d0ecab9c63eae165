import { isNetwork } from '../../../net/limits/network-set.ts'
import { shaped } from '../../../std/shape.ts'
import type { TcpPort } from '../../access/tcp-port.ts'
import { defineRecordKind } from '../../records/record-kind.ts'

const shape = shaped({
  endpointId: 'text',
  tenantId: 'text',
  incarnation: 'text?',
  networks: 'list',
  isPublic: 'boolean',
  untilMs: 'integer?',
})

/**
 * A port allocated from the range, keyed by port number. The record outlives `untilMs`, and its
 * tombstone is kept for 30 days, so every node knows how long a number has been unused, even after
 * a restart.
 */
export const PORT = defineRecordKind<TcpPort>({
  name: 'port',
  parse: (value) => {
    const port = shape(value)
    const isValid = port?.networks.every((one) => typeof one === 'string' && isNetwork(one))
    return isValid === true ? (port as TcpPort) : undefined
  },
  budget: 65_535,
  tenantOf: (_key, { tenantId }) => tenantId,
})
