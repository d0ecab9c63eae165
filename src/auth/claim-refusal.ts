import type { Denied, RefusalReason } from './denial.ts'
import type { VerificationKey } from './verification-key.ts'

/** The settings that claims are compared with. */
interface Expectations {
  readonly audience: string
  readonly issuer: string
  readonly leewayMs?: number
}

/** A token that becomes valid within this time is worth a retry: clocks differ by that much. */
const EARLY_MAX_MS = 300_000

/** The refusal of a well-signed token for one claim, with the token's value and the node's. */
export function claimRefusal(
  claim: string,
  claims: Readonly<Record<string, unknown>>,
  { audience, issuer, leewayMs = 0 }: Expectations,
  nowMs: number,
): Denied {
  const { [claim]: value, sub: subject } = claims
  const denied = (refused: RefusalReason, found: unknown, expected: string): Denied => ({
    refused,
    failed: { claim, found, expected, subject },
  })
  if (claim === 'aud') return denied('invalid-token', value, audience)
  if (claim === 'iss') return denied('invalid-token', value, issuer)
  if (claim === 'piko') return denied('invalid-token', value, 'an object with lists of texts')
  if (typeof value !== 'number') return denied('invalid-token', value, 'a number of seconds')
  const valueMs = value * 1_000
  const found = timeText(valueMs)
  if (claim === 'exp') return denied('expired-token', found, `after ${timeText(nowMs - leewayMs)}`)
  const isSoon = valueMs - leewayMs - nowMs <= EARLY_MAX_MS
  const expected = `not after ${timeText(nowMs + leewayMs)}`
  return denied(isSoon ? 'early-token' : 'invalid-token', found, expected)
}

/**
 * The refusal of a token that no key fits. `mayBeNew`: the keys were not loaded for it, so its key
 * may have been published since.
 */
export function keyRefusal(
  { kid, alg }: { readonly kid: string | undefined; readonly alg: string },
  keys: readonly VerificationKey[],
  mayBeNew: boolean,
): Denied {
  const named = keys.filter(({ id }) => id === undefined || kid === undefined || id === kid)
  if (named.length === 0) {
    const refused = mayBeNew ? 'unknown-key' : 'invalid-token'
    return { refused, failed: { claim: 'kid', found: kid, expected: keys.map(({ id }) => id) } }
  }
  const expected = [...new Set(named.flatMap(({ algorithms }) => algorithms))]
  return { refused: 'invalid-token', failed: { claim: 'alg', found: alg, expected } }
}

/** A number beyond the range of dates stays a number of seconds. */
function timeText(timeMs: number): string {
  const time = new Date(timeMs)
  return Number.isNaN(time.getTime()) ? String(timeMs / 1_000) : time.toISOString()
}
