import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import { API_ERROR_CODES, type ApiErrorCode } from '#core/protocol/api-error-codes.ts'
import type { NodeFeature } from '#core/protocol/features.ts'
import { type RecordErrorCode, RecordError } from '../../state/records/store/record-set.ts'
import { NodeCallError } from '../../cluster/rpc/node-calls.ts'

/** An operation's error result. Programs act on `code`, and people read `message`. */
export class ApiError {
  readonly code: ApiErrorCode
  /** Says what went wrong and how to fix it. It may be reworded at any time. */
  readonly message: string

  constructor(code: ApiErrorCode, message: string) {
    this.code = code
    this.message = message
  }

  get status(): number {
    return API_ERROR_CODES[this.code][0]
  }

  toReply(): LocalReply {
    const { status, code, message } = this
    return { status, error: message, kind: 'request', json: { error: message, code, message } }
  }
}

export function invalidRequestError(message: string): ApiError {
  return new ApiError('invalid-request', message)
}

/** The error for a `for` or `timeout` value that is not a duration in the allowed range. */
export function invalidDurationError(name: string, range: string): ApiError {
  const message = `"${name}" must be a duration ${range}, with a unit, as in 30s or 1m`
  return invalidRequestError(message)
}

/** The code of each failed record write, and a function that explains the store's message. */
const RECORD_ERRORS: Record<RecordErrorCode, [ApiErrorCode, (text: string) => string]> = {
  'invalid-key': ['invalid-request', (text) => text],
  'invalid-value': ['invalid-request', (text) => `invalid record: ${text}`],
  'too-large': ['too-large', (text) => `too large to store: ${text}`],
  'too-many': ['storage-full', (text) => `${text}; delete some that are no longer needed`],
  'needs-secret': [
    'not-configured',
    () =>
      'nothing was changed, because changes that affect other nodes need a secret; set the same ' +
      'cluster.secret on all nodes',
  ],
  'not-saved': [
    'not-saved',
    () =>
      'the change is in effect, but no node has saved it to disk, so a restart could lose ' +
      "it; the node keeps retrying, and its log has the disk's error",
  ],
  'needs-storage': ['not-configured', (text) => text],
  'memory-only': ['not-saved', (text) => text],
  'not-joined': ['not-joined', (text) => text],
  'not-confirmed': ['not-confirmed', (text) => `the change may or may not be in effect: ${text}`],
  'wrong-clock': ['clock-skew', (text) => `the node's clock is wrong: ${text}`],
  minority: ['no-quorum', (text) => `the change needs a quorum of nodes and was not made: ${text}`],
}

/** Converts a failed record write or RPC to an ApiError. Rethrows any other error. */
export function toApiError(error: unknown): ApiError {
  if (error instanceof RecordError) {
    const [code, explain] = RECORD_ERRORS[error.code]
    return new ApiError(code, explain(error.message))
  }
  if (!(error instanceof NodeCallError)) throw error
  // The code `failed` means that the remote node responded with an error.
  if (error.code === 'failed') return new ApiError('conflict', error.message)
  const message = `the call to another node failed: ${error.message}; see "piko node list"`
  return new ApiError('node-unreachable', message)
}

/**
 * Returns an error if a reachable peer does not support `feature`. Call this before a write that
 * older nodes would misinterpret.
 */
export function checkPeersSupport(
  table: ClusterTable,
  feature: NodeFeature,
  description: string,
): ApiError | undefined {
  for (const { id, status, features } of table.nodes()) {
    if (id === table.localNode.id || status !== 'reachable' || features.has(feature)) continue
    return new ApiError(
      'node-too-old',
      `node ${id} runs a version that does not support ${description}; upgrade all nodes first`,
    )
  }
  return undefined
}
