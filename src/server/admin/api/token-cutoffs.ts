import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { mergePostdatings, type Postdating } from '#io/auth/tokens/postdated-tokens.ts'
import { CLOCK_SKEW_MAX_MS, isPostdated, POSTDATED_TOKEN_HINT } from '#io/jwt/token-identity.ts'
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
      'up to this time, including new ones. Needed only if tokens are dated in the future.',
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

interface StoredCutoff {
  /** The revocation ID. */
  readonly id: string
  readonly cutoffMs: number
  /** The cutoff that the operator asked for, or 0. */
  readonly issuedBeforeMs: number
  /** The command that sets the cutoff. */
  readonly command: string
}

/** Warns if the cutoff is later than requested, or a node saw a token that escapes it. */
export async function findCutoffWarning(
  { calls, table }: { readonly calls: Calls; readonly table: ClusterTable },
  { id, cutoffMs, issuedBeforeMs, command }: StoredCutoff,
): Promise<string | undefined> {
  const { results } = await gather(calls, reachableIds(table), POSTDATED_TOKENS_CALL, id)
  const postdating = mergePostdatings(results)
  if (postdating.issuedAtMs > cutoffMs) return describeEscape(postdating, command)
  if (issuedBeforeMs === 0 || issuedBeforeMs >= cutoffMs) return undefined
  return (
    `the later cutoff ${formatTimestamp(cutoffMs)} still applies; to replace it, first undo ` +
    `${JSON.stringify(id)} with "piko token restore"`
  )
}

function describeEscape({ issuedAtMs, aheadMs }: Postdating, command: string): string {
  const nowMs = Date.now()
  const effect = isPostdated(issuedAtMs, nowMs)
    ? `works again from ${formatTimestamp(issuedAtMs - CLOCK_SKEW_MAX_MS)}`
    : 'still works'
  // The issuer may have signed another token just now, which no node has seen.
  const cutoff = formatTimestamp(nowMs + Math.ceil(aheadMs / MINUTE_MS) * MINUTE_MS)
  return (
    `a token is dated in the future, so it ${effect}. Run "${command}" again with ` +
    `--issued-before ${cutoff} (issued_before in the API), or a later time if unused tokens may ` +
    `be dated later. New tokens are rejected until then. Cause: ${POSTDATED_TOKEN_HINT}`
  )
}
