import { shaped } from '../../../../std/shape.ts'
import { areTexts, sharedOf, splitAgentKey } from '../agent-record.ts'
import type { Enrolled } from './roster.ts'
import { mistakeInTerms } from './terms.ts'

/**
 * The terms of an enrollment, as the agent keeps them. It gets them with each token and sends them
 * back with each request. So a cluster that has forgotten the agent can show an operator what it
 * asks for. A receipt is only a claim: a key that signed it would have been lost with the rest.
 */
export interface Receipt {
  readonly tenant_id: string
  readonly join_key_id: string
  readonly listen: readonly string[]
  readonly shared: readonly string[]
  readonly labels: Readonly<Record<string, string>>
}

/** A larger receipt would not fit in a response beside its token. */
const BYTES_MAX = 6_144

/** Undefined if the agent's patterns and labels are too long for a receipt. */
export function receiptOf({ key, agent }: Enrolled): Receipt | undefined {
  const { joinKeyId, listen, labels } = agent
  const origin = { tenant_id: splitAgentKey(key).tenantId, join_key_id: joinKeyId }
  const receipt = { ...origin, listen, shared: sharedOf(agent), labels }
  return Buffer.byteLength(JSON.stringify(receipt)) <= BYTES_MAX ? receipt : undefined
}

const parseShape = shaped({
  tenant_id: 'text',
  join_key_id: 'text',
  listen: 'list',
  shared: 'list',
  labels: 'object',
})

/** Undefined unless a node could have written this receipt. Unknown members are dropped. */
export function parseReceipt(value: unknown): Receipt | undefined {
  const sent = parseShape(value)
  if (!sent || !areTexts([...sent.listen, ...Object.values(sent.labels)])) return undefined
  const { tenant_id: tenantId, join_key_id: id, listen, labels } = sent as Receipt
  const isValid =
    /^[\da-f]{16}$/.test(id) &&
    Buffer.byteLength(JSON.stringify(sent)) <= BYTES_MAX &&
    mistakeInTerms({ listen, labels }, tenantId) === undefined
  const shared = listen.filter((pattern) => sent.shared.includes(pattern))
  return isValid ? { tenant_id: tenantId, join_key_id: id, listen, shared, labels } : undefined
}
