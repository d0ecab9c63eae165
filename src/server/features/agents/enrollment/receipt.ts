import { isAgentName } from '#core/protocol/enrollment.ts'
import { shapeValidator } from '#std/shape.ts'
import { areStrings, getSharedPatterns, splitAgentKey } from '../agent-record.ts'
import type { EnrolledAgent } from './agent-index.ts'
import { validateAgentAttributes } from './agent-attributes.ts'

/**
 * The agent's copy of its enrollment details. The agent receives the receipt with each token and
 * sends it back with each token request. If the cluster has lost the agent's record, the receipt
 * shows an operator what the agent is requesting.
 *
 * A receipt must not be trusted. It is unsigned, because any signing key would have been lost along
 * with the records.
 */
export interface Receipt {
  readonly tenant_id: string
  readonly join_key_id: string
  readonly join_key_names?: string | undefined
  readonly listen: readonly string[]
  readonly shared: readonly string[]
  readonly labels: Readonly<Record<string, string>>
}

/**
 * The maximum size of a receipt. A larger one would not fit in a response together with the token.
 */
const BYTES_MAX = 6_144

/**
 * Builds an agent's receipt. Returns undefined if its patterns and labels exceed the size limit.
 */
export function buildReceipt({ key, agent }: EnrolledAgent): Receipt | undefined {
  const { joinKeyId, listen: listenPatterns, labels } = agent
  const enrollmentInfo = { tenant_id: splitAgentKey(key).tenantId, join_key_id: joinKeyId }
  const receipt = {
    ...enrollmentInfo,
    join_key_names: agent.joinKeyNames,
    listen: listenPatterns,
    shared: getSharedPatterns(agent),
    labels,
  }
  return Buffer.byteLength(JSON.stringify(receipt)) <= BYTES_MAX ? receipt : undefined
}

const parseShape = shapeValidator({
  tenant_id: 'text',
  join_key_id: 'text',
  join_key_names: 'text?',
  listen: 'list',
  shared: 'list',
  labels: 'object',
})

/**
 * Validates an enrollment receipt and drops unknown properties. Returns undefined if the receipt is
 * invalid.
 */
export function parseReceipt(value: unknown): Receipt | undefined {
  const parsedReceipt = parseShape(value)
  if (
    !parsedReceipt ||
    !areStrings([...parsedReceipt.listen, ...Object.values(parsedReceipt.labels)])
  )
    return undefined
  const {
    tenant_id: tenantId,
    join_key_id: id,
    join_key_names: names,
    listen: listenPatterns,
    labels,
  } = parsedReceipt as Receipt
  const isValid =
    /^[\da-f]{16}$/.test(id) &&
    (names === undefined || isAgentName(names.replace(/\*$/, 'x'))) &&
    Buffer.byteLength(JSON.stringify(parsedReceipt)) <= BYTES_MAX &&
    validateAgentAttributes({ listen: listenPatterns, labels }, tenantId) === undefined
  const sharedPatterns = listenPatterns.filter((pattern) => parsedReceipt.shared.includes(pattern))
  return isValid
    ? {
        tenant_id: tenantId,
        join_key_id: id,
        join_key_names: names,
        listen: listenPatterns,
        shared: sharedPatterns,
        labels,
      }
    : undefined
}
