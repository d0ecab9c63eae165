import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { mergePostdatings, type Postdating } from '#io/auth/tokens/postdated-tokens.ts'
import { POSTDATED_TOKEN_HINT } from '#io/jwt/token-identity.ts'
import { parseTime } from '#io/net/parse-time.ts'
import { shapeValidator } from '#std/shape.ts'
import { type Calls, defineCall, parseTextBody } from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { defineRecordKind } from '../../state/records/record-kind.ts'
import { ApiError } from './api-error.ts'
import { formatTimestamp, optional, time } from './schema.ts'

/**
 * A token revocation, keyed by `revocationKey`, or by `tenantCutoffKey` if it extends a tenant's
 * deletion. It applies to matching tokens issued up to `sinceMs`, the cutoff.
 */
export const REVOCATION = defineRecordKind({
  name: 'revocation',
  auditedFields: ['sinceMs'],
  parse: shapeValidator({ sinceMs: 'integer' }),
  budget: 250_000,
  revokesAccess: true,
  outlivesTenant: (key, tenantId) => key.startsWith(`${tenantId}/`),
})

/** RPC that reports the postdated tokens that a node has seen for a revocation ID. */
export const POSTDATED_TOKENS_CALL = defineCall<string, Postdating>({
  name: 'postdated-tokens',
  parse: parseTextBody,
  merge: mergePostdatings,
})

const MINUTE_MS = 60_000

export const issuedBeforeSchema = optional(
  time(
    'A future time, such as 2027-01-31T12:00:00Z. Also revokes the tokens whose `iat` claim is ' +
      'up to this time, including new ones. By default, the cutoff covers the future-dated ' +
      'tokens that nodes have seen.',
  ),
)

/** Parses `issued_before` into Unix time in ms, or 0 if it is not set. */
export function parseIssuedBefore(text: string | undefined): number | ApiError {
  if (text === undefined) return 0
  const cutoffMs = parseTime(text) ?? 0
  if (cutoffMs > Date.now()) return cutoffMs
  const remedy = 'omit it to revoke the tokens issued so far'
  return new ApiError('invalid-request', `issued_before must be in the future; ${remedy}`)
}

/** Summarizes the postdated tokens that the reachable nodes have seen for a revocation ID. */
export async function gatherPostdating(
  { calls, table }: { readonly calls: Calls; readonly table: ClusterTable },
  id: string,
): Promise<Postdating> {
  const { results } = await gather(calls, reachableIds(table), POSTDATED_TOKENS_CALL, id)
  return mergePostdatings(results)
}

interface CutoffRequest {
  /** The revocation ID. */
  readonly id: string
  /** The time of the revocation, or the later cutoff that is already stored. */
  readonly minimumMs: number
  /** The cutoff that the operator asked for, or 0. */
  readonly issuedBeforeMs: number
}

export interface Cutoff {
  readonly cutoffMs: number
  /** Set if the cutoff differs from what the operator would expect. */
  readonly warning?: string
}

/** Chooses a revocation's cutoff. Unless the operator gave one, it covers the postdated tokens. */
export function chooseCutoff(
  { issuedAtMs, aheadMs }: Postdating,
  { id, minimumMs, issuedBeforeMs }: CutoffRequest,
): Cutoff {
  const cutoffMs = Math.max(minimumMs, issuedBeforeMs)
  const undo = `undo ${JSON.stringify(id)} with "piko token restore"`
  if (issuedAtMs <= cutoffMs) {
    if (issuedBeforeMs === 0 || issuedBeforeMs === cutoffMs) return { cutoffMs }
    const warning = `the later cutoff ${formatTimestamp(cutoffMs)} still applies`
    return { cutoffMs, warning: `${warning}; to replace it, first ${undo}` }
  }
  if (issuedBeforeMs > 0) {
    const warning =
      `a token dated ${formatTimestamp(issuedAtMs)} escapes this cutoff; to revoke it too, omit ` +
      '--issued-before (issued_before in the API)'
    return { cutoffMs, warning }
  }
  // The issuer may have signed another token just now, which no node has seen.
  const issuerTimeMs = Date.now() + Math.ceil(aheadMs / MINUTE_MS) * MINUTE_MS
  const coveringMs = Math.ceil(Math.max(issuedAtMs, issuerTimeMs))
  const warning =
    `a token is dated in the future, so all tokens dated up to ${formatTimestamp(coveringMs)} ` +
    `are revoked, including new ones. To set an earlier time with --issued-before, first ` +
    `${undo}. Cause: ${POSTDATED_TOKEN_HINT}`
  return { cutoffMs: coveringMs, warning }
}
