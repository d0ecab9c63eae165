import { ApiError } from '../../../admin/api/api-error.ts'
import { isLabel, LABEL_CHARACTERS_MAX, LABELS_MAX } from '#core/protocol/agent-announcement.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'

/**
 * The maximum number of endpoint patterns per agent, including shared ones. Limited because every
 * agent token contains all of them.
 */
export const PATTERNS_MAX = 16

/** An agent's attributes: the endpoints that it may listen on, and its labels. */
interface AgentAttributes {
  readonly listen?: readonly string[] | undefined
  readonly labels?: Readonly<Record<string, string>> | undefined
}

/**
 * Returns a validation error, or undefined if the attributes are valid. `{name}` is checked as if
 * it expanded to the longest possible name.
 */
export function validateAgentAttributes(
  attributes: AgentAttributes,
  tenantId: string,
): ApiError | undefined {
  const { listen: listenPatterns = [], labels = {} } = attributes
  if (listenPatterns.length > PATTERNS_MAX) {
    return new ApiError(
      'invalid-request',
      `listen and shared may have at most ${PATTERNS_MAX} patterns in total`,
    )
  }
  for (const pattern of listenPatterns) {
    const longestExpansion = pattern.replaceAll('{name}', 'x'.repeat(63))
    const error = validateEndpointId(longestExpansion, tenantId)
    if (error === undefined && !/[{}]|\*./.test(longestExpansion)) continue
    const quotedPattern = JSON.stringify(pattern.slice(0, 100))
    const reason = error ?? '* is allowed only at the end, and braces only in {name}'
    return new ApiError(
      'invalid-request',
      `the endpoint pattern ${quotedPattern} is invalid: ${reason}`,
    )
  }
  const pairs = Object.entries(labels)
  if (pairs.length <= LABELS_MAX && pairs.every((pair) => isLabel(...pair))) return undefined
  return new ApiError(
    'invalid-request',
    `a device may have at most ${LABELS_MAX} labels; a name must start with a-z and have at most ` +
      `32 characters from a-z, 0-9, _, . and -, and a value is text of up to ` +
      `${LABEL_CHARACTERS_MAX} characters`,
  )
}
